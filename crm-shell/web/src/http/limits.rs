//! The limits that `docs/design/web.md` states.

use std::time::Duration;

pub const CONNECTIONS: usize = 512;
pub const CONNECTIONS_PER_ADDRESS: usize = 192;
/// Further connections, each for one health check, while those are in use.
pub const SPARE_CONNECTIONS: usize = 64;
pub const SPARE_CONNECTIONS_PER_ADDRESS: usize = 16;
/// Open event streams.
pub const SUBSCRIBERS: usize = 128;
/// Authenticated requests that are running or waiting.
pub const REQUESTS: usize = 128;
/// Requests that read, write and check a password at the same time.
pub const READERS: usize = 4;
pub const WRITERS: usize = 4;
pub const LOGINS: usize = 2;
/// Cookies and tokens that are checked at the same time.
pub const CHECKS: usize = 8;

pub const HEADER_BYTES: usize = 32 << 10;
pub const BODY_BYTES: usize = 2 << 20;
pub const LOGIN_BYTES: usize = 4 << 10;
/// Edits in one draft.
pub const EDITS: usize = 500;
/// Failures in one simulation.
pub const FAULTS: usize = 256;
/// Events in one response.
pub const EVENTS: u32 = 5000;
/// Incidents in one response.
pub const INCIDENTS: usize = 200;
/// Periods of one service in one response.
pub const SERVICE_PERIODS: usize = 500;

/// For an assessment, which then reports what it has found so far.
pub const ASSESSMENT: Duration = Duration::from_secs(20);
/// For the TLS handshake, for the headers, and between two requests on a connection.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// For the body, and for the wait for a worker.
pub const TIMEOUT: Duration = Duration::from_secs(30);
