//! Padding: `len u32 ‖ data ‖ zeros`, to one of the lengths of `types::padding`.

use types::Secret;
use types::limits::RECORD_DATA_MAX;
use types::padding::padded_size;

use crate::error::CryptoError;

const LENGTH_LEN: usize = 4;

/// Pads data to the smallest length that fits.
///
/// # Errors
/// [`CryptoError::TooLong`] if the data does not fit the largest length.
pub(crate) fn pad(data: &[u8]) -> Result<Secret, CryptoError> {
    let too_long = || CryptoError::TooLong { found: data.len(), max: RECORD_DATA_MAX };
    let size = padded_size(data.len()).ok_or_else(too_long)?;
    let length = u32::try_from(data.len()).map_err(|_| too_long())?;
    // Allocate the full length at once: growing would leave unwiped copies behind.
    let mut padded = Vec::with_capacity(size);
    padded.extend_from_slice(&length.to_be_bytes());
    padded.extend_from_slice(data);
    padded.resize(size, 0);
    Ok(Secret::new(padded))
}

/// Removes the padding.
///
/// # Errors
/// [`CryptoError::DoesNotOpen`] unless the bytes are the output of [`pad`] for some data: the smallest length
/// that fits, and zeros to the end.
pub(crate) fn unpad(padded: &Secret) -> Result<Secret, CryptoError> {
    let (length, rest) =
        padded.expose().split_first_chunk::<LENGTH_LEN>().ok_or(CryptoError::DoesNotOpen)?;
    let length =
        usize::try_from(u32::from_be_bytes(*length)).map_err(|_| CryptoError::DoesNotOpen)?;
    let (data, zeros) = rest.split_at_checked(length).ok_or(CryptoError::DoesNotOpen)?;
    // Without an early exit, the compiler checks many bytes at once.
    let set_bits = zeros.iter().fold(0, |bits, byte| bits | byte);
    if padded_size(length) != Some(padded.len()) || set_bits != 0 {
        return Err(CryptoError::DoesNotOpen);
    }
    Ok(Secret::new(data.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unpadding_returns_the_data() {
        for length in [0, 1, 1020, 1021, 2044, 2045, RECORD_DATA_MAX] {
            let padded = pad(&vec![7; length]).unwrap();
            assert!(padded.len().is_power_of_two() || length == RECORD_DATA_MAX);
            assert_eq!(unpad(&padded).unwrap().expose(), vec![7; length]);
        }
        let error = pad(&vec![7; RECORD_DATA_MAX + 1]).map(drop);
        assert_eq!(error, Err(CryptoError::TooLong { found: 8_650_749, max: 8_650_748 }));
    }

    #[test]
    fn other_paddings_of_the_same_data_are_refused() {
        let refused = |bytes: Vec<u8>| {
            assert_eq!(unpad(&Secret::new(bytes)).map(drop), Err(CryptoError::DoesNotOpen));
        };
        let mut set = pad(b"data").unwrap().expose().to_vec();
        set[1023] = 1;
        refused(set);
        let mut long = pad(b"data").unwrap().expose().to_vec();
        long.resize(2048, 0);
        refused(long);
        let mut beyond = pad(b"data").unwrap().expose().to_vec();
        beyond[..4].copy_from_slice(&u32::MAX.to_be_bytes());
        refused(beyond);
        refused(vec![]);
    }
}
