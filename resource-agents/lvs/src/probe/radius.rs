//! Whether a RADIUS server lets a user in.

use md5::{Digest as _, Md5};
use ring::rand::{SecureRandom as _, SystemRandom};

use super::{Outcome, Route, broken};

const REQUEST: u8 = 1;
const ACCEPT: u8 = 2;
const USER: u8 = 1;
const PASSWORD: u8 = 2;

/// A user who must be let in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Radius {
    /// The user's name.
    pub user: String,
    /// The password.
    pub password: String,
    /// What this client and the server share.
    pub secret: String,
}

impl Radius {
    /// Asks.
    pub async fn ask(&self, route: &Route) -> Outcome {
        let mut random = [0; 16];
        SystemRandom::new().fill(&mut random).map_err(|_| "no random numbers".to_owned())?;
        let request = self.request(&random)?;
        let socket = route.udp()?;
        socket.send(&request).await.map_err(broken)?;
        let mut answer = [0; 4096];
        let length = socket.recv(&mut answer).await.map_err(broken)?;
        self.judge(&answer[..length], &random)
    }

    fn request(&self, random: &[u8; 16]) -> Result<Vec<u8>, String> {
        let mut attributes = Vec::new();
        for (kind, value) in
            [(USER, self.user.as_bytes().to_vec()), (PASSWORD, self.hidden(random))]
        {
            let length = u8::try_from(value.len() + 2);
            let length = length.map_err(|_| "the user's name or password is too long")?;
            attributes.extend([kind, length]);
            attributes.extend(value);
        }
        let length = u16::try_from(20 + attributes.len()).map_err(broken)?.to_be_bytes();
        Ok([&[REQUEST, 1], &length[..], random, &attributes].concat())
    }

    /// The password, mixed with digests of the secret in steps of 16 bytes (RFC 2865, 5.2).
    fn hidden(&self, random: &[u8; 16]) -> Vec<u8> {
        let mut password = self.password.as_bytes().to_vec();
        password.resize(password.len().max(1).next_multiple_of(16), 0);
        let mut before = random.to_vec();
        let mut hidden = Vec::new();
        for part in password.chunks(16) {
            let key = Md5::digest([self.secret.as_bytes(), &before].concat());
            before = part.iter().zip(key).map(|(byte, key)| byte ^ key).collect();
            hidden.extend(&before);
        }
        hidden
    }

    /// Only who knows the secret can sign an answer.
    fn judge(&self, answer: &[u8], random: &[u8; 16]) -> Outcome {
        let (head, rest) = answer.split_at_checked(20).ok_or("the answer is cut off")?;
        let signed = [&head[..4], random, rest, self.secret.as_bytes()].concat();
        if Md5::digest(signed)[..] != head[4..] {
            return Err("the answer is signed with another secret".to_owned());
        }
        if head[0] == ACCEPT {
            Ok(())
        } else {
            Err(format!("the login of {} is refused", self.user))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::mock;

    fn user() -> Radius {
        Radius { user: "nemo".into(), password: "arctangent".into(), secret: "xyzzy5461".into() }
    }

    /// The first example of RFC 2865, 7.1, as far as we send it.
    #[test]
    fn the_password_is_hidden_as_in_the_standard() {
        let random = 0x0f40_3f94_7397_8057_bd83_d5cb_98f4_227a_u128.to_be_bytes();
        let hidden = 0x0dbe_708d_93d4_13ce_3196_e43f_782a_0aee_u128.to_be_bytes();
        assert_eq!(user().hidden(&random), hidden);
    }

    #[tokio::test]
    async fn only_a_signed_yes_is_one() {
        let server = |code: u8, secret: &'static [u8]| {
            mock::udp(move |request| {
                let signature = Md5::digest([&[code, 1, 0, 20], &request[4..20], secret].concat());
                [&[code, 1, 0, 20], &signature[..]].concat()
            })
        };
        assert_eq!(user().ask(&server(2, b"xyzzy5461").await).await, Ok(()));
        let no = user().ask(&server(3, b"xyzzy5461").await).await;
        assert_eq!(no, Err("the login of nemo is refused".to_owned()));
        assert!(user().ask(&server(2, b"guess").await).await.unwrap_err().contains("secret"));
    }
}
