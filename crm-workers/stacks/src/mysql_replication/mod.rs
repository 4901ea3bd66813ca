//! MariaDB or MySQL with its own replication. Its setup needs no host task, and is a plain wizard.

pub mod reseed;
