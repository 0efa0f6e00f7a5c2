//! The test attributes of `gms_lab`. Rust requires a separate crate for them.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Marks a test that depends on the real clock, and runs its body through `gms_lab::stalls::repeat_once`.
///
/// An `async` test gets a new Tokio runtime for each attempt, and takes the arguments of `tokio::test`.
/// `#[macro_use] extern crate gms_lab;` makes this the `#[test]` of a whole test program.
#[proc_macro_attribute]
pub fn test(runtime: TokenStream, function: TokenStream) -> TokenStream {
    let code = |text: &str| text.parse::<TokenStream>().expect("the text is Rust");
    let mut header: Vec<TokenTree> = function.into_iter().collect();
    let parameters =
        header.iter().position(|token| token.to_string() == "()").expect("a test has no parameters");
    let result_and_body = header.split_off(parameters + 1);

    let mut wrapper = code("::gms_lab::stalls::repeat_once(attempt);");
    if let Some(keyword) = header.iter().position(|token| token.to_string() == "async") {
        header.remove(keyword);
        let runtime = if runtime.is_empty() { code("flavor = \"current_thread\"") } else { runtime };
        wrapper.extend(code(&format!("#[::tokio::main({runtime})] async")));
    }
    wrapper.extend(code("fn attempt()"));
    wrapper.extend(result_and_body);

    let mut test = code("#[::core::prelude::v1::test]");
    test.extend(header);
    test.extend([TokenTree::from(Group::new(Delimiter::Brace, wrapper))]);
    test
}

/// Makes an ignored test of a `fn(Release)` for each release, from the given version on.
///
/// So the test runner can select, repeat and report each release alone. The function needs `with_release` in its
/// name, and each test has the version there: `jobs_run_with_release_0_1_4`.
#[proc_macro_attribute]
pub fn test_releases_since(first: TokenStream, function: TokenStream) -> TokenStream {
    const LIST: &str = include_str!("../../../../gms-cli/tests/released/releases.txt");
    let first = first.to_string().replace('"', "");
    let mut tokens = function.clone().into_iter().map(|token| token.to_string());
    tokens.find(|token| token == "fn");
    let name = tokens.next().expect("a function has a name");
    assert!(name.contains("with_release"), "scripts select these tests by `with_release` in their name");

    let versions = LIST.lines().filter_map(|line| line.split(' ').next());
    let test = |version: &str| {
        let test = name.replace("with_release", &format!("with_release_{}", version.replace('.', "_")));
        format!(
            r#"#[::gms_lab::test]
            #[ignore = "needs a released gms"]
            fn {test}() {{ {name}(::gms_lab::Release::of("{version}")); }}"#
        )
    };
    let tests: String = versions.skip_while(|version| *version != first).map(test).collect();
    assert!(!tests.is_empty(), "releases.txt lacks {first}");
    function.into_iter().chain(tests.parse::<TokenStream>().expect("the text is Rust")).collect()
}
