//! Carries out the wizard `fencing`: shows its plan, and then commits and proves one device at a time.
//!
//! A device whose machine is not identified is tested while no other unproved device is started. If it powers off the
//! wrong node, the survivor therefore has no device with which it could power off itself.

mod failure_timeout;
mod proof;

use std::time::Duration;

use crm_api::proto::{EventQuery, SecretUpdate};
use crm_client::Action;
use crm_client::failure::{Failure, Outcome, advise};
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use crm_language::wizard::{Expanded, Wizard};
use crm_stacks::fencing::{self, Device, Survey, delay};

use self::failure_timeout::FailureTimeout;
use super::Values;
use crate::editor::{self, open};
use crate::levels::configure::load;
use crate::levels::resource::secret;
use crate::session::Session;
use crate::{conf_file, request};

const PARAMETERS: &str = "instance_attributes";
/// How many events are searched for a measurement.
const EVENTS: u32 = 1000;

/// What is left to do.
struct Plan {
    survey: Survey,
    local_node: String,
    resets_self: bool,
    failure_timeout: FailureTimeout,
    /// The cluster has two votes, so only a delay decides a fence race.
    is_pair: bool,
    /// The devices' delays before the wizard has changed anything.
    delays: Vec<(String, &'static str, String)>,
    has_priority_delay: bool,
    is_fencing_enabled: bool,
    has_watchdogs: bool,
}

/// Runs the wizard, or only shows its plan.
pub(super) fn carry_out(
    session: &mut Session,
    wizard: &Wizard,
    values: Values,
    runs: bool,
) -> Result<Expanded, Failure> {
    let survey = fencing::examine(session, wizard.clone(), values, secret::read_password)
        .map_err(|failure| advise(failure, "nothing was changed"))?;
    let plan = Plan::new(session, survey)?;
    let configuration = plan.survey.devices.iter().map(Device::statement).collect();

    let steps = plan.steps();
    plan.show(session, &steps);
    if !runs {
        return Ok(Expanded { configuration, after: String::new() });
    }
    if !steps.is_empty() && !session.ask("Continue") {
        let help = "to confirm in a script, use 'crm -y'";
        return Err(Message::error("not done without a confirmation").help(help).into());
    }

    // The commits of a run that fails would list its command as carried out.
    let earlier_commands = session.carried_out.len();
    let outcome = plan.run(session);
    session.carried_out.truncate(earlier_commands);

    Ok(Expanded { configuration, after: outcome? })
}

impl Plan {
    fn new(session: &mut Session, survey: Survey) -> Result<Plan, Failure> {
        let state = session.access.state(None)?;
        let conf = conf_file::read_nodes()?;
        let configuration = Configuration::new(&session.access.cib()?);
        let properties = configuration.properties();
        let is_pair = survey.devices.len() == 2 && conf.device.is_none();

        Ok(Plan {
            resets_self: survey.resets_self.unwrap_or(session.attended),
            failure_timeout: FailureTimeout::examine(session, &state, &conf, survey.platform)?,
            local_node: state.local_node,
            is_pair,
            delays: delay::configured(&configuration, &survey.devices),
            has_priority_delay: !properties.priority_fencing_delay().is_zero(),
            is_fencing_enabled: properties.is_fencing_enabled(),
            has_watchdogs: !is_pair && properties.has_watchdog(),
            survey,
        })
    }

    /// The devices of the other nodes, in their order.
    fn remote_devices(&self) -> impl Iterator<Item = &Device> {
        self.survey.devices.iter().filter(|device| device.node != self.local_node)
    }

    fn own_device(&self) -> Option<&Device> {
        self.survey.devices.iter().find(|device| device.node == self.local_node)
    }

    /// The device that needs a delay: that of the first node, which then wins a race.
    fn device_to_delay(&self) -> Option<&Device> {
        let is_decided = !self.is_pair || self.has_priority_delay || !self.delays.is_empty();
        self.survey.devices.first().filter(|_| !is_decided)
    }

    /// Describes the changes, in their order.
    fn steps(&self) -> Vec<String> {
        let mut steps = Vec::from_iter(self.failure_timeout.step());
        for device in self.remote_devices().chain(self.own_device()) {
            let Device { id, node, .. } = device;
            if device.new_password.is_some() {
                steps.push(format!("store the password of {id} as a secret"));
            }
            if !device.is_configured {
                steps.push(format!("define {id}"));
            }
            if !device.is_proved && *node != self.local_node {
                steps.push(format!(
                    "move the services off {node}, RESET it, and wait until it is back"
                ));
            }
        }

        if let Some(Device { id, node, .. }) = self.device_to_delay() {
            steps.push(format!(
                "delay {id} by twice the measured time, so that {node} wins a fence race"
            ));
        }
        if !self.is_pair && !self.delays.is_empty() {
            steps.push("remove the delay, because a third vote decides".into());
        }
        if !self.is_fencing_enabled {
            steps.push("set stonith-enabled=true".into());
        }
        if self.resets_self && self.own_device().is_some_and(|device| !device.is_proved) {
            let node = &self.local_node;
            steps.push(format!(
                "move the services off {node}, and RESET it, which ends this session"
            ));
        }
        steps
    }

    fn show(&self, session: &mut Session, steps: &[String]) {
        for device in &self.survey.devices {
            let Device { node, machine, .. } = device;
            if device.is_identified {
                session.note(format!("{node} is {machine}, which has its UUID"));
            } else if device.is_proved {
                session.note(format!("{node} is {machine}, as a reset has shown"));
            } else {
                let text = format!("{node} is taken to be {machine}, which no UUID confirms");
                let help = "check that: the test resets this machine, and leaves it off if it is the node that runs the agent";
                session.printer.say(&Message::warning(text).help(help));
            }
        }
        self.failure_timeout.warn(session);

        if steps.is_empty() {
            return session.note("the cluster has these devices already, so nothing is changed");
        }
        let lines = steps.iter().zip(1..).map(|(step, number)| format!("\n{number:3}. {step}"));
        session.note(format!("the plan:{}", String::from_iter(lines)));
    }

    /// Returns the closing remarks. It does not return if it resets this node.
    fn run(&self, session: &mut Session) -> Result<String, Failure> {
        self.failure_timeout.apply(session)?;

        for device in self.remote_devices() {
            self.define(session, device)?;
            if !device.is_proved {
                self.stop_other_unproved(session, device)?;
                proof::prove(session, self.survey.platform, device, &self.local_node)?;
            }
        }

        let own = self.own_device().ok_or("this node is not in the node list")?;
        self.define(session, own)?;
        self.finish_configuration(session)?;

        // A test that has failed with the old password is reported until the next one.
        for device in &self.survey.devices {
            if device.is_proved && device.new_password.is_some() {
                proof::query(session, device)?;
            }
        }

        let Device { id, node, .. } = own;
        let gaps = self.gaps();
        if own.is_proved {
            return Ok(format!("Every device has reset its node.\n{gaps}"));
        }
        if !self.resets_self {
            proof::query(session, own)?;
            return Ok(format!(
                "{id} is untested. To prove it, run the same command on another node, which resets {node}.\n{gaps}"
            ));
        }

        session.printer.print(&gaps);
        session.note(format!(
            "{node} is reset next. When it is back, 'crm status' shows whether all is well"
        ));
        proof::prove(session, self.survey.platform, own, node)?;
        Ok(String::new())
    }

    /// Stores the password, and then commits the device, which cannot start without it.
    fn define(&self, session: &mut Session, device: &Device) -> Outcome {
        if let Some(password) = &device.new_password {
            session.access.update_secret(&SecretUpdate {
                resource: device.id.clone(),
                parameter: "password".into(),
                value: Some(password.0.clone()),
            })?;
        }

        if !device.is_configured {
            commit(session, |session| {
                load::load_text(session, "fencing", device.statement(), false)?;
                for (id, name, value) in self.delays.iter().filter(|(id, ..)| *id == device.id) {
                    open(session)?.now.set_value(id, PARAMETERS, name, value)?;
                }
                Ok(())
            })?;
        } else if !is_started(session, &device.id)? {
            apply(session, &Action::Start(vec![device.id.clone()]))?;
        }
        Ok(())
    }

    /// Stops the devices that come after `tested`, unless they are proved or its machine is identified.
    fn stop_other_unproved(&self, session: &mut Session, tested: &Device) -> Outcome {
        let later = self.remote_devices().skip_while(|device| device.id != tested.id).skip(1);
        for device in later.chain(self.own_device()) {
            if !tested.is_identified && !device.is_proved && is_started(session, &device.id)? {
                session.note(format!("{} is stopped until {} is proved", device.id, tested.id));
                stop(session, device)?;
            }
        }
        Ok(())
    }

    /// Sets or removes the delay, and enables fencing.
    fn finish_configuration(&self, session: &mut Session) -> Outcome {
        commit(session, |session| {
            if let Some(device) = self.device_to_delay() {
                let value = format!("{}s", self.measure_delay(session, device)?.as_secs());
                open(session)?.now.set_value(&device.id, PARAMETERS, "pcmk_delay_base", &value)?;
            }
            for (id, name, _) in self.delays.iter().filter(|_| !self.is_pair) {
                open(session)?.now.delete_value(id, PARAMETERS, name)?;
            }
            if !self.is_fencing_enabled {
                load::add_text(session, "fencing", "property stonith-enabled=true\n".into())?;
            }
            Ok(())
        })
    }

    fn measure_delay(&self, session: &mut Session, device: &Device) -> Result<Duration, Failure> {
        let kinds = ["fencing", "suspicion", "membership"].map(String::from).into();
        let query = EventQuery { kinds, limit: EVENTS, ..EventQuery::default() };
        let measured = delay::measured(&session.access.events(&query)?, &self.survey.devices);
        let delay = delay::after(measured);

        let basis = match measured {
            Some(time) => format!("a fencing took {:.1} s", time.as_secs_f64()),
            None => "this node has recorded no fencing".into(),
        };
        session.note(format!("{basis}, so {} gets a delay of {} s", device.id, delay.as_secs()));
        Ok(delay)
    }

    /// What the devices do not cover, and the remedy.
    fn gaps(&self) -> String {
        let gap = self.survey.platform.gap();
        if self.has_watchdogs {
            return format!("The devices do not cover {gap}. The nodes' watchdogs do.\n");
        }

        let witness = if self.is_pair {
            "add a witness on a third machine ('crm qnetd --help'), "
        } else {
            ""
        };
        format!(
            "Not covered: {gap}.\n\
             The services then stay down until you confirm with 'crm node clearstate' that the node is off.\n\
             To cover it, {witness}give each node a watchdog, and run\n  \
             crm configure property stonith-watchdog-timeout=10s\n"
        )
    }
}

/// Whether the configuration has this device, and does not stop it.
fn is_started(session: &mut Session, id: &str) -> Result<bool, Failure> {
    let cib = session.access.cib_without_history()?;
    let devices = crm_core::devices::Devices::new(&cib, crm_core::rules::Moment::now());
    Ok(devices.find(id).is_some())
}

/// Edits the current configuration, and commits it at once if it has changed.
fn commit(session: &mut Session, edit: impl FnOnce(&mut Session) -> Outcome) -> Outcome {
    session.editor = None;
    let mut outcome = edit(session);
    if outcome.is_ok() && open(session)?.is_changed() {
        outcome = editor::commit(session, false).and_then(|()| editor::settle(session));
    }
    session.editor = None;
    outcome
}

fn apply(session: &mut Session, action: &Action) -> Outcome {
    request::attempt(session, action)??;
    Ok(())
}

/// Stops a device without the commit's warning, which would advise starting it again.
fn stop(session: &mut Session, device: &Device) -> Outcome {
    let outer = session.printer.divert();
    let outcome = apply(session, &Action::Stop(vec![device.id.clone()]));
    session.printer.restore(outer);
    outcome
}
