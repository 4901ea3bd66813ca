//! Text as editors on any system save it.

/// The text of a file: UTF-8, or UTF-16 with a byte order mark; bytes that are not UTF-8 are read as
/// Latin-1, as they are in comments of old files. Lines end with a line feed in the result.
///
/// # Errors
/// The file is no text.
pub fn decode(bytes: &[u8]) -> Result<String, &'static str> {
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => match std::str::from_utf8(rest) {
            Ok(text) => text.to_owned(),
            Err(_) => rest.iter().map(|byte| char::from(*byte)).collect(),
        },
    };
    if text.contains('\0') {
        return Err("it has zero bytes, so it is not text (UTF-16 needs a byte order mark)");
    }
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, &'static str> {
    let units = bytes.chunks(2).map(|pair| <[u8; 2]>::try_from(pair).map(unit));
    let units: Vec<u16> =
        units.collect::<Result<_, _>>().map_err(|_| "half a character is left")?;
    String::from_utf16(&units).map_err(|_| "it is damaged UTF-16 text")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_gives_the_same() {
        let wanted = "a: é\nb\n";
        let utf16 = |unit: fn(u16) -> [u8; 2]| {
            let text = "\u{feff}a: é\r\nb\r\n";
            text.encode_utf16().flat_map(unit).collect::<Vec<u8>>()
        };
        for bytes in [
            wanted.as_bytes().to_vec(),
            "\u{feff}a: é\r\nb\r\n".into(),
            "a: é\rb\r".into(),
            b"a: \xe9\nb\n".to_vec(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(wanted), "{bytes:?}");
        }
        assert!(decode(b"a\0b\0").is_err());
        assert!(decode(b"\xff\xfea").is_err());
    }
}
