import java.io.IOException;
import java.lang.reflect.Constructor;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.TypeVariable;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Stream;

/**
 * Prints what the classes in a folder offer to other packages, one fact a line. The folder must be on the class path.
 *
 * <p>A compatible change only adds lines. scripts/released.sh compares the lists of two versions.
 */
final class Facts {
    private final Class<?> type;

    private Facts(Class<?> type) {
        this.type = type;
    }

    public static void main(String[] arguments) throws IOException, ClassNotFoundException {
        Path folder = Path.of(arguments[0]);
        try (Stream<Path> files = Files.walk(folder)) {
            for (Path file : files.filter(path -> path.toString().matches(".*/[\\w$]+\\.class")).toList()) {
                String name = folder.relativize(file).toString().replaceAll("\\.class$", "").replace('/', '.');
                Class<?> type = Class.forName(name, false, Facts.class.getClassLoader());
                if (isVisible(type)) {
                    new Facts(type).describe();
                }
            }
        }
    }

    private static boolean isVisible(Class<?> type) {
        return type == null || isVisible(type.getModifiers()) && isVisible(type.getEnclosingClass());
    }

    private static boolean isVisible(int modifiers) {
        return Modifier.isPublic(modifiers) || Modifier.isProtected(modifiers);
    }

    private void fact(String text) {
        System.out.println(type.getName() + ": " + text);
    }

    private void describe() {
        access(type.isInterface() ? "interface" : "class", type.getModifiers());
        fact("type parameters " + bounds(type.getTypeParameters()));
        if (type.isRecord()) {
            // A pattern names every component.
            fact("components " + Arrays.toString(type.getRecordComponents()));
        }
        for (Constructor<?> constructor : type.getDeclaredConstructors()) {
            if (isVisible(constructor.getModifiers())) {
                access("new" + signature(constructor), constructor.getModifiers());
                fact(Modifier.isAbstract(type.getModifiers()) ? "has a constructor" : "can be instantiated");
            }
        }
        members(type);
        boolean hasConstructor = Stream.of(type.getDeclaredConstructors()).anyMatch(it -> isVisible(it.getModifiers()));
        if (!type.isSealed() && !Modifier.isFinal(type.getModifiers()) && (type.isInterface() || hasConstructor)) {
            subclasses();
        }
    }

    /** Inherited members count too, so one may move to a superclass. */
    private void members(Class<?> owner) {
        for (Field field : owner.getDeclaredFields()) {
            String text = field.getGenericType().getTypeName() + " " + field.getName();
            access(text, field.getModifiers());
            if (isVisible(field.getModifiers()) && !Modifier.isFinal(field.getModifiers())) {
                fact("assignable " + text);
            }
        }
        for (Method method : owner.getDeclaredMethods()) {
            if (!method.isSynthetic() && owner != Object.class && !isOfObject(method)) {
                access(describe(method), method.getModifiers());
            }
        }
        Stream.concat(Stream.ofNullable(owner.getGenericSuperclass()), Stream.of(owner.getGenericInterfaces()))
                .forEach(parent -> {
                    Class<?> raw = (Class<?>) (parent instanceof ParameterizedType it ? it.getRawType() : parent);
                    if (isVisible(raw)) {
                        fact("is a " + parent.getTypeName());
                    }
                    members(raw);
                });
    }

    /** Every class has these, whether it overrides them or not. */
    private static boolean isOfObject(Method method) {
        return List.of("toString()", "hashCode()", "equals(java.lang.Object)").stream()
                .anyMatch(it -> method.toString().endsWith("." + it));
    }

    /** Users can extend this type, so one more abstract method would break their classes. */
    private void subclasses() {
        List<Method> methods = Stream.concat(Stream.of(type.getMethods()), Stream.of(type.getDeclaredMethods()))
                .filter(method -> !method.isSynthetic() && !isOfObject(method)).distinct().toList();
        fact("is implemented by " + methods.stream()
                .filter(method -> Modifier.isAbstract(method.getModifiers())).map(Facts::describe).sorted().toList());
        for (Method method : methods) {
            if (isVisible(method.getModifiers()) && (method.getModifiers() & (Modifier.FINAL | Modifier.STATIC)) == 0) {
                fact("overridable " + describe(method));
            }
        }
    }

    private void access(String what, int modifiers) {
        String text = (Modifier.isStatic(modifiers) ? "static " : "") + what;
        if (isVisible(modifiers)) {
            fact(Modifier.isPublic(modifiers) ? "public " + text : "protected " + text);
        }
    }

    private static String describe(Method method) {
        return method.getGenericReturnType().getTypeName() + " " + method.getName() + signature(method);
    }

    private static String signature(Executable code) {
        return "(" + String.join(", ", names(code.getGenericParameterTypes())) + (code.isVarArgs() ? "...)" : ")")
                + " throws " + names(code.getGenericExceptionTypes()).stream().sorted().toList()
                + " where " + bounds(code.getTypeParameters());
    }

    private static List<String> bounds(TypeVariable<?>[] variables) {
        return Stream.of(variables).map(it -> it.getName() + " extends " + names(it.getBounds())).toList();
    }

    private static List<String> names(Type[] types) {
        return Stream.of(types).map(Type::getTypeName).toList();
    }
}
