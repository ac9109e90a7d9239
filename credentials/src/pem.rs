//! PEM files, in the forms in which people save, paste and join them.
//!
//! Only ASCII characters count. So byte-order marks, UTF-16, indentation and missing line ends do no harm, also if they
//! differ between the parts of a file. A block that cannot be read fails the whole file, so that none is lost unnoticed.

use zeroize::Zeroizing;

use crate::encoding::any_base64;

/// One block of a file. It may be a private key.
#[non_exhaustive]
pub struct Block {
    /// The words after `BEGIN`, such as `CERTIFICATE`.
    pub label: String,
    /// The decoded content.
    pub der: Zeroizing<Vec<u8>>,
}

/// Reads all blocks, and skips text between them and lines that begin with `#`. `None` if a block is damaged or
/// incomplete, or if the file has binary data.
pub fn blocks(file: &[u8]) -> Option<Vec<Block>> {
    // After text in UTF-16, a certificate in DER could pass for a comment.
    if file.windows(6).any(|bytes| matches!(bytes, [0x30, 0x82, _, _, 0x30, 0x81 | 0x82])) {
        return None;
    }
    let decoded = crypto::typed::decode(file);
    // A file that is UTF-16 only in part decodes to other letters, and loses marks.
    let marks = |text: &str| text.matches("-----").count();
    let (bytewise, decoded) = (ascii(file), decoded.map(|text| ascii(text.as_bytes())));
    let text = decoded.filter(|text| marks(text) == marks(&bytewise)).unwrap_or(bytewise);
    // `copy` of Windows ends a joined file with Ctrl-Z.
    if text.contains(|letter: char| letter.is_control() && !"\t\r\n\x0c\x1a".contains(letter)) {
        return None;
    }
    let lines = text.split(['\r', '\n']).filter(|line| !line.trim_start().starts_with('#'));
    let text = Zeroizing::new(String::from_iter(lines.flat_map(|line| line.split("\\n"))));
    let is_comment = |text: &str| !text.contains("--END ") && !text.contains("END CERTIFICATE");
    let mut parts = text.split("-----BEGIN ");
    parts.next().filter(|before| is_comment(before))?;
    let block = |part: &str| {
        let (label, rest) = part.split_once("-----")?;
        let (content, after) = rest.split_once(&format!("-----END {label}-----"))?;
        let der = any_base64(content.as_bytes())?.into();
        is_comment(after).then(|| Block { label: label.to_owned(), der })
    };
    parts.map(block).collect()
}

fn ascii(bytes: &[u8]) -> Zeroizing<String> {
    let letters = bytes.iter().filter(|byte| (1..128).contains(*byte));
    Zeroizing::new(letters.copied().map(char::from).collect())
}
