use std::fs;

use super::*;

#[test]
fn the_largest_token_outlives_the_process() {
    let folder = std::env::temp_dir().join(format!("gms-token-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let path = folder.join("token");
    let mut file = TokenFile::open(path.clone()).unwrap();
    assert_eq!(file.newest(), Token::NONE);
    file.store(Token(70));
    file.store(Token(60));
    while read(&path).unwrap() != Token(70) {
        std::thread::yield_now();
    }
    assert_eq!(TokenFile::open(path.clone()).unwrap().newest(), Token(70));
    fs::write(&path, "seventy").unwrap();
    assert_eq!(TokenFile::open(path).unwrap_err().kind(), io::ErrorKind::InvalidData);
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn many_views_cause_few_writes() {
    let (writer, written) = mpsc::channel();
    let mut file = TokenFile { newest: Token::NONE, exact_views: EXACT_VIEWS, writer };
    (1..=60_000).for_each(|token| file.store(Token(token)));
    assert_eq!(written.try_iter().skip(498).collect::<Vec<_>>(), [499, 100_500, 150_501].map(Token));
}
