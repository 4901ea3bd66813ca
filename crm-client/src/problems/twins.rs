//! Two resources for a thing that can exist only once.

use crm_core::cib::Element;
use crm_core::model::change::{self, Thing, Twins};
use crm_core::scalar::step::Step;

use super::{Code, Problem, steps};

pub(super) fn check(cib: &Element) -> impl Iterator<Item = Problem> {
    let mut twins = cib.child("configuration").map(change::twins).unwrap_or_default();
    // Units are compared by what systemd reports, which includes their aliases.
    twins.retain(|pair| !matches!(pair.thing, Thing::Unit(_)));

    twins.into_iter().map(|Twins { first, second, thing }| {
        let text =
            format!("{first} and {second} both manage {thing}, so it may be active on two nodes");
        let steps = [
            Step::repair("crm maintenance on").which("lets you remove one without stopping it"),
            Step::destructive(
                format!("crm configure delete {second}"),
                "if maintenance mode is on",
            ),
            steps::cleanup(second),
            steps::end_maintenance(),
        ];
        Problem::new(Code::ResourceDuplicated, second, text, steps)
    })
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::check;

    #[test]
    fn two_spellings_of_one_mount_point_are_a_problem() {
        let mount = |id: &str, directory: &str| {
            format!(
                "<primitive id='{id}' class='ocf' provider='crm' type='Filesystem'><instance_attributes>\
                 <nvpair name='directory' value='{directory}'/></instance_attributes></primitive>"
            )
        };
        let resources = mount("fs", "/srv/d") + &mount("web-fs", "/srv//d/");
        let cib = parse(&format!(
            "<cib><configuration><resources>{resources}</resources></configuration></cib>"
        ));

        let texts = Vec::from_iter(check(&cib.unwrap()).map(|problem| problem.text));
        assert_eq!(
            texts,
            ["fs and web-fs both manage the mount point /srv/d, so it may be active on two nodes"]
        );
    }
}
