#![no_main]
//! The translators of `crm import`. A form feed separates the files of one input.

use crm_import::account::Fate;
use crm_import::{Elsewhere, Input, Options, translate};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    // These would read files of this machine, or look names up.
    let has = |word: &[u8]| data.windows(word.len()).any(|window| window == word);
    if has(b"include") || has(b"virtual_server") || has(b"virtual=") || has(b"virtual =") {
        return;
    }
    let input = |(number, bytes): (usize, &[u8])| {
        let text = crm_text::Text::decode(bytes).ok()?;
        Some(Input { name: format!("n{number}"), host: None, text })
    };
    let inputs: Vec<Input> = data.split(|byte| *byte == 0x0c).take(4).enumerate().filter_map(input).collect();
    let options = Options { local: "n0".into(), ..Options::default() };
    if let Ok(import) = translate(&inputs, &options, &Elsewhere) {
        let texts = [import.cluster.render(), import.config.render(), import.account.render(Fate::Syntax)];
        assert!(!texts[0].is_empty() && !texts[2].is_empty());
    }
});
