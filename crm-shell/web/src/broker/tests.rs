//! The broker behind its channel, as a server that it cannot trust sees it.

use std::io::{Read as _, Write as _};
use std::net::Ipv4Addr;

use super::channel::Channel;
use super::*;
use crate::auth::Login;
use crate::auth::tokens::Created;

const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// The server's end of the channel, and the secret of a login link.
fn start() -> (UnixStream, String) {
    let authority = Arc::new(Authority::default());
    let secret = authority.permanent_link().unwrap();
    let broker = Broker { cluster: Cluster::Daemon("/nonexistent/crm.sock".into()), authority };
    let (own, other) = UnixStream::pair().unwrap();
    std::thread::spawn(move || channel::serve(broker, other));
    (own, secret)
}

fn wanted() -> Wanted {
    Wanted { name: "t".into(), read_only: true, lifetime_s: None }
}

#[test]
fn nothing_is_done_for_a_user_without_a_credential() {
    let link = Link::Remote(Channel::new(start().0));
    for is_token in [false, true] {
        let credential = Credential { is_token, secret: "root".into(), address: HERE };
        for task in [
            Task::Identify { is_activity: true },
            Task::LogOut,
            Task::ListTokens,
            Task::CreateToken(wanted()),
            Task::RevokeToken("t".into()),
            Task::Connect,
            Task::WholeCib,
            Task::Lvs,
            Task::Drbd,
            Task::ResumeImport,
        ] {
            let answer = link.ask::<Value>(Request::For(credential.clone(), task));
            assert_eq!(answer, Err(Refusal::no_credential()));
        }
        let claimed = link.access("root", Some(&credential)).cib();
        assert!(matches!(claimed, Err(AccessError::Denied(_))), "{claimed:?}");
    }
}

#[test]
fn the_broker_itself_limits_what_a_token_does_to_tokens() {
    let (stream, secret) = start();
    let link = Link::Remote(Channel::new(stream));
    let login: Login = link.ask(Request::LogIn(Proof::Link(secret), HERE)).unwrap();
    let session = Credential { is_token: false, secret: login.cookie, address: HERE };
    let made: Created = link.ask(Request::For(session, Task::CreateToken(wanted()))).unwrap();
    let token = Credential { is_token: true, secret: made.secret, address: HERE };
    for task in [Task::CreateToken(wanted()), Task::RevokeToken("t".into()), Task::ResumeImport] {
        let answer = link.ask::<Value>(Request::For(token.clone(), task));
        assert!(matches!(answer, Err(Refusal::Forbidden(_))), "{answer:?}");
    }
}

#[test]
fn a_malformed_or_oversized_request_only_loses_its_answer() {
    let (mut stream, _) = start();
    for bytes in [&(channel::REQUEST_BYTES + 1).to_be_bytes()[..], b"\0\0\0\x02{}"] {
        stream.write_all(&[0]).unwrap();
        let mut request = UnixStream::from(sys::receive_descriptor(&stream).unwrap());
        request.write_all(bytes).unwrap();
        assert_eq!(request.read(&mut [0]).unwrap(), 0);
    }
    assert_eq!(Link::Remote(Channel::new(stream)).ask(Request::Pulse), Ok(Value::Null));
}
