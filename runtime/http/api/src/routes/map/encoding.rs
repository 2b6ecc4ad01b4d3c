//! Bytes in JSON: base64 as we write it, and as common encoders do.

use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use bytes::Bytes;

/// Takes text with and without padding.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The bytes that are meant: in either alphabet (RFC 4648 §4 and §5), with or without padding, in one line or in several.
pub(crate) fn decode(text: &str) -> Result<Bytes, base64::DecodeError> {
    let symbols = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).map(|byte| match byte {
        b'-' => b'+',
        b'_' => b'/',
        other => other,
    });
    LENIENT.decode(symbols.collect::<Vec<u8>>()).map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_common_encoders_write_is_taken() {
        let bytes: Vec<u8> = (0..=255).rev().cycle().take(100).collect();
        let plain = base64::engine::general_purpose::STANDARD.encode(&bytes);
        assert!(plain.contains(['+', '/']) && plain.ends_with('='));
        let lines = |end: &str| {
            plain
                .as_bytes()
                .chunks(76)
                .map(|line| format!("{}{end}", std::str::from_utf8(line).unwrap()))
                .collect()
        };
        let for_urls = plain.replace('+', "-").replace('/', "_");
        let texts: [String; 6] = [
            plain.clone(),
            lines("\n"),
            lines("\r\n"),
            plain.trim_end_matches('=').to_owned(),
            for_urls.trim_end_matches('=').to_owned(),
            for_urls,
        ];
        for text in texts {
            assert_eq!(decode(&text).as_deref(), Ok(&bytes[..]), "{text}");
        }
        for bad in ["b25l!", "b", "b2=5l", "b25lbh=="] {
            assert!(decode(bad).is_err(), "{bad}");
        }
    }
}
