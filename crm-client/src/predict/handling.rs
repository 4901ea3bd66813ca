//! How a cluster treats the resources that a commit removes or renames. That depends on its oldest member.

use crm_api::proto::StateReply;
use crm_core::cib::Element;
use crm_core::model::change::{Renames, release_04, resources};
use crm_core::scalar::secret::STORED;
use crm_language::message::Message;

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handling {
    /// It follows the renames that the commit states.
    Stated,
    /// A member runs release 0.4, which guesses renames from equal parameters. It would guess none that was not meant.
    Guessed,
    /// They are stopped as orphans: a member is older still, or would take another resource for a renamed one.
    Orphans,
}

impl Handling {
    /// `state` is none for a file.
    pub(crate) fn of(
        state: Option<&StateReply>,
        old: &Element,
        new: &Element,
        renames: &Renames,
    ) -> Handling {
        let Some(state) = state.filter(|state| !state.stated_renames) else {
            return Handling::Stated;
        };
        let is_meant = |(id, heir): (&str, &str)| renames.new_id(id) == heir;
        match state.orderly_changes && release_04::guess(old, new).into_iter().all(is_meant) {
            true => Handling::Guessed,
            false => Handling::Orphans,
        }
    }

    /// A warning for each renamed primitive whose secrets an older member keeps from following it.
    pub(crate) fn lost_secrets(
        self,
        old: &Element,
        new: &Element,
        renames: &Renames,
    ) -> Vec<Message> {
        let followed = match self {
            Handling::Stated => return Vec::new(),
            Handling::Guessed => release_04::guess(old, new),
            Handling::Orphans => Vec::new(),
        };
        let configured = resources(new);
        let has_secret = |id: &str| {
            let primitive = configured.get(id).filter(|resource| resource.name() == "primitive");
            let mut parts = primitive.into_iter().flat_map(|primitive| primitive.descendants());
            parts.any(|part| part.attr("value") == Some(STORED))
        };

        let lost = renames.iter().filter(|pair| !followed.contains(pair) && has_secret(pair.1));
        let warning = |(id, heir)| {
            Message::warning(format!(
                "a node has an older release, so the secrets of {id} have not passed to {heir}"
            ))
            .help(format!("set them again with 'crm resource secret {heir} set PARAMETER VALUE'"))
        };
        lost.map(warning).collect()
    }
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;

    #[test]
    fn a_member_of_release_0_4_may_guess_only_what_was_meant() {
        let [old, new] = ["w1", "w2"].map(|id| {
            let primitive = format!("<primitive id='{id}' class='ocf' type='Worker'/>");
            parse(&format!("<configuration><resources>{primitive}</resources></configuration>"))
                .unwrap()
        });
        let mixed = StateReply { orderly_changes: true, ..StateReply::default() };
        let handling = |renames| Handling::of(Some(&mixed), &old, &new, &renames);

        assert_eq!(handling(Renames::one("w1", "w2")), Handling::Guessed);
        assert_eq!(handling(Renames::default()), Handling::Orphans);
    }
}
