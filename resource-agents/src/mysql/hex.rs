//! Bytes as hexadecimal digits.

/// Two digits for each byte.
pub fn encode(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Reverses [`encode`]. `None` if the text is not made of pairs of hexadecimal digits.
pub fn decode(digits: &str) -> Option<Vec<u8>> {
    let byte = |offset| u8::from_str_radix(digits.get(offset..offset + 2)?, 16).ok();
    (0..digits.len()).step_by(2).map(byte).collect()
}
