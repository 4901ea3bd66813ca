//! What a cluster cannot choose: the speed of its fence devices, hosts and services, and its time zone.

use super::Ms;
use super::bmcs::Model;

/// The end of daylight saving time in Central Europe: 2026-10-25 01:00 UTC.
const END_OF_SUMMER: Ms = 1_792_890_000_000;

/// The default is ideal, for scripts that control every step: devices and agents answer at once, fenced hosts stay off,
/// and the zone is UTC.
#[derive(Clone, Copy, Debug, Default)]
pub struct Surroundings {
    /// The device for power fencing.
    pub bmc: Option<Model>,
    /// The time from a reset, by that device or a watchdog, to the start of the daemon.
    pub boot_time: Option<Ms>,
    /// A stop of a running service takes up to this much longer than other operations.
    pub stop_time: Ms,
    /// The agent of a promotable clone writes to the configuration when it promotes.
    pub records_promotions: bool,
    /// Daylight saving time ends this long after the simulation begins.
    pub summer_left: Option<Ms>,
}

impl Surroundings {
    /// Realistic surroundings, for the random families.
    pub fn draw(seed: u64) -> Surroundings {
        let below = |field: &str, bound: u64| crm_sim::Rng::derive(seed, field).below(bound);
        Surroundings {
            bmc: Some(match below("fence device", 6) {
                0 => Model::HYPERVISOR,
                1 => Model::SLOW_IPMI,
                2 => Model::SLOW_LOGIN,
                3 => Model::CYCLING,
                _ => Model::IPMI,
            }),
            boot_time: Some(3_000 + below("boot time", 5_000)),
            stop_time: 500,
            records_promotions: true,
            summer_left: Some(5_000 + below("summer", 20_000)),
        }
    }

    /// What the wall clock shows when the simulation begins.
    pub(super) fn first_wall_time(&self) -> Ms {
        self.summer_left.map_or(1_795_000_000_000, |left| END_OF_SUMMER - left)
    }

    pub(super) fn utc_offset_s(&self, wall: Ms) -> i32 {
        match self.summer_left {
            None => 0,
            Some(_) if wall < END_OF_SUMMER => 7_200,
            Some(_) => 3_600,
        }
    }

    /// How much longer a reboot takes than with an ideal device.
    pub fn fencing_time(&self) -> Ms {
        self.bmc.map_or(0, |bmc| bmc.login + bmc.dark + bmc.confirmation)
    }
}
