//! RSA encryption with OAEP and SHA-1 (RFC 8017), with which MySQL takes a password without TLS.
//!
//! `ring` only has RSA signatures. Encryption needs just the public key, so the arithmetic is short.

use ring::rand::{SecureRandom as _, SystemRandom};
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject as _;
use sha1::{Digest as _, Sha1};

use super::ldap::first as split;

/// The length of a SHA-1 digest.
const HASH: usize = 20;
/// The limit for the modulus, in bytes.
const MAX_MODULUS: usize = 1024;

/// Encrypts with a PEM public key. `None` if the key is malformed or the message too long for it.
pub fn encrypt(pem: &[u8], message: &[u8]) -> Option<Vec<u8>> {
    let der = SubjectPublicKeyInfoDer::from_pem_slice(pem).ok()?;
    // SEQUENCE { algorithm, BIT STRING { SEQUENCE { modulus, exponent } } }
    let (_, _, key) = split(split(&der)?.1)?;
    let (_, modulus, rest) = split(split(split(key)?.1.get(1..)?)?.1)?;
    let exponent = split(rest)?.1;
    let modulus = modulus.strip_prefix(&[0]).unwrap_or(modulus);
    if modulus.len() > MAX_MODULUS || exponent.len() > 4 {
        return None;
    }
    let exponent = exponent.iter().fold(0, |value, byte| value << 8 | u32::from(*byte));

    let padding = modulus.len().checked_sub(message.len() + 2 * HASH + 2)?;
    let mut block = [&Sha1::digest([])[..], &vec![0; padding], &[1], message].concat();
    let mut seed = [0; HASH];
    SystemRandom::new().fill(&mut seed).ok()?;
    mask(&mut block, &seed);
    mask(&mut seed, &block);
    Some(power(&[&[0], &seed[..], &block].concat(), exponent, modulus))
}

/// XORs with the output of MGF1.
fn mask(target: &mut [u8], seed: &[u8]) {
    let stream = (0_u32..).flat_map(|count| Sha1::digest([seed, &count.to_be_bytes()].concat()));
    target.iter_mut().zip(stream).for_each(|(byte, mask)| *byte ^= mask);
}

/// `base` to the power of `exponent` modulo `modulus`, all big-endian; `base` is less than `modulus`.
fn power(base: &[u8], exponent: u32, modulus: &[u8]) -> Vec<u8> {
    // Little-endian limbs, with a spare one for the carry of a sum.
    let limbs = |bytes: &[u8]| {
        let limb = |chunk: &[u8]| chunk.iter().fold(0, |limb, byte| limb << 8 | u64::from(*byte));
        let mut limbs: Vec<u64> = bytes.rchunks(8).map(limb).collect();
        limbs.resize(modulus.len().div_ceil(8) + 1, 0);
        limbs
    };
    let (base, n) = (limbs(base), limbs(modulus));
    let mut result = limbs(&[1]);
    for bit in (0..u32::BITS - exponent.leading_zeros()).rev() {
        result = multiply(&result, &result, &n);
        if exponent >> bit & 1 == 1 {
            result = multiply(&result, &base, &n);
        }
    }
    let bytes: Vec<u8> = result.iter().rev().flat_map(|limb| limb.to_be_bytes()).collect();
    bytes[bytes.len() - modulus.len()..].to_vec()
}

fn multiply(a: &[u64], b: &[u64], n: &[u64]) -> Vec<u64> {
    let mut product = vec![0; n.len()];
    for bit in (0..a.len() * 64).rev() {
        let copy = product.clone();
        add(&mut product, &copy, n);
        if a[bit / 64] >> (bit % 64) & 1 == 1 {
            add(&mut product, b, n);
        }
    }
    product
}

fn add(sum: &mut [u64], other: &[u64], n: &[u64]) {
    let mut carry = false;
    for (limb, other) in sum.iter_mut().zip(other) {
        (*limb, carry) = limb.carrying_add(*other, carry);
    }
    if sum.iter().rev().ge(n.iter().rev()) {
        let mut borrow = false;
        for (limb, n) in sum.iter_mut().zip(n) {
            (*limb, borrow) = limb.borrowing_sub(*n, borrow);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn powers_are_right() {
        assert_eq!(power(&[0, 65], 17, &3233_u16.to_be_bytes()), 2790_u16.to_be_bytes());
        // 2^127 is 1 modulo 2^127 - 1, and 65537 is 5 modulo 127.
        let modulus = (u128::MAX >> 1).to_be_bytes();
        assert_eq!(power(&[2], 65537, &modulus), 32_u128.to_be_bytes());
        assert_eq!(encrypt(b"no key", b"secret"), None);
    }
}
