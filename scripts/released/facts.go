// Command facts prints what the Go package in a folder exports, one fact a line.
//
// A compatible change only adds lines. scripts/released.sh compares the lists of two versions.
package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"path/filepath"
	"regexp"
)

// Users can't write these names, so they may change.
var unexported = regexp.MustCompile(`\bgms\.[a-z_]\w*`)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: facts FOLDER")
	}
	module, err := os.ReadFile(filepath.Join(os.Args[1], "go.mod"))
	check(err)
	fmt.Printf("%s\n", regexp.MustCompile(`(?m)^module .*`).Find(module))
	pkg := load(os.Args[1])
	fmt.Println("package", pkg.Name())
	for _, name := range pkg.Scope().Names() {
		if object := pkg.Scope().Lookup(name); object.Exported() {
			describe(object)
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func load(folder string) *types.Package {
	found, err := build.ImportDir(folder, 0)
	check(err)
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range found.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(folder, name), nil, 0)
		check(err)
		ast.Inspect(file, dropParameterNames)
		files = append(files, file)
	}
	config := types.Config{Importer: importer.Default(), IgnoreFuncBodies: true}
	pkg, err := config.Check("gms", positions, files, nil)
	check(err)
	return pkg
}

// The name of a parameter or a result is no part of a function's type.
func dropParameterNames(node ast.Node) bool {
	if function, ok := node.(*ast.FuncType); ok {
		for _, list := range []*ast.FieldList{function.Params, function.Results} {
			if list == nil {
				continue
			}
			var unnamed []*ast.Field
			for _, field := range list.List {
				for n := 0; n == 0 || n < len(field.Names); n++ {
					unnamed = append(unnamed, &ast.Field{Type: field.Type})
				}
			}
			list.List = unnamed
		}
	}
	return true
}

func fact(words ...any) {
	fmt.Print(unexported.ReplaceAllString(fmt.Sprintln(words...), "_"))
}

func describe(object types.Object) {
	switch object := object.(type) {
	case *types.Const:
		fact("const", object.Name(), object.Type())
		if object.Name() != "Version" {
			fact("const", object.Name(), "=", object.Val().ExactString())
		}
	case *types.Var:
		fact("var", object.Name(), object.Type())
	case *types.Func:
		fact("func", object.Name(), object.Type())
	case *types.TypeName:
		describeType(object.Name(), object.Type())
	}
}

func describeType(name string, named types.Type) {
	fact("type", name, "is", named)
	if types.Comparable(named) {
		fact("type", name, "is comparable")
	}
	switch shape := named.Underlying().(type) {
	case *types.Struct:
		for n := 0; n < shape.NumFields(); n++ {
			if field := shape.Field(n); field.Exported() {
				fact("field", name, field.Name(), field.Type())
			}
		}
	case *types.Interface:
		// Users can implement it unless it has an unexported method. One more method would break their types.
		methods, isOpen := []string{}, true
		for n := 0; n < shape.NumMethods(); n++ {
			methods, isOpen = append(methods, shape.Method(n).Name()), isOpen && shape.Method(n).Exported()
		}
		if isOpen {
			fact("type", name, "is implemented by", methods)
		}
	default:
		fact("type", name, shape)
	}
	for prefix, receiver := range map[string]types.Type{"": named, "*": types.NewPointer(named)} {
		methods := types.NewMethodSet(receiver)
		for n := 0; n < methods.Len(); n++ {
			if method := methods.At(n).Obj(); method.Exported() {
				fact("method", prefix+name, method.Name(), method.Type())
			}
		}
	}
}
