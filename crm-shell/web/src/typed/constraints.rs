//! Constraints and their rules.

use super::places::{Attr, Id, List, Names, One, Score, Tag};

kinds!(LocationKind: Location "location");
kinds!(ColocationKind: Colocation "colocation");
kinds!(OrderKind: Order "order");
kinds!(TicketKind: Ticket "rsc_ticket");

part! {
    /// A test of a node attribute.
    RuleExpression {
        attribute: String = Attr("attribute"),
        /// `eq`, `ne`, `lt`, `lte`, `gt`, `gte`, `defined` or `not_defined`.
        operation: String = Attr("operation"),
    } {
        value: Option<String> = Attr("value"),
        r#type: Option<String> = Attr("type"),
        value_source: Option<String> = Attr("value-source"),
    }
}

part! {
    /// Numbers, or in a date specification also ranges such as "1-5".
    DateParts {} {
        years: Option<String> = Attr("years"),
        months: Option<String> = Attr("months"),
        weeks: Option<String> = Attr("weeks"),
        days: Option<String> = Attr("days"),
        hours: Option<String> = Attr("hours"),
        minutes: Option<String> = Attr("minutes"),
        seconds: Option<String> = Attr("seconds"),
        monthdays: Option<String> = Attr("monthdays"),
        weekdays: Option<String> = Attr("weekdays"),
        yeardays: Option<String> = Attr("yeardays"),
        weekyears: Option<String> = Attr("weekyears"),
    }
}

part! {
    /// A test of the time.
    DateExpression {
        /// `in_range`, `gt`, `lt` or `date_spec`.
        operation: String = Attr("operation"),
    } {
        start: Option<String> = Attr("start"),
        end: Option<String> = Attr("end"),
        duration: Option<DateParts> = One("duration"),
        date_spec: Option<DateParts> = One("date_spec"),
    }
}

part! {
    Rule {} {
        score: Option<String> = Score,
        score_attribute: Option<String> = Attr("score-attribute"),
        role: Option<String> = Attr("role"),
        /// `and`, which is the default, or `or`.
        boolean_op: Option<String> = Attr("boolean-op"),
        expressions: Vec<RuleExpression> = List("expression", &["attribute"]),
        dates: Vec<DateExpression> = List("date_expression", &[]),
        rules: Vec<Rule> = List("rule", &[]),
        /// The ID of another rule that this one stands for.
        reference: Option<String> = Attr("id-ref"),
    }
}

part! {
    ResourceSet {
        resources: Vec<String> = Names("resource_ref", "id"),
    } {
        sequential: Option<bool> = Attr("sequential"),
        require_all: Option<bool> = Attr("require-all"),
        role: Option<String> = Attr("role"),
        action: Option<String> = Attr("action"),
        score: Option<String> = Score,
    }
}

part! {
    /// Prefers or forbids nodes. It has a resource, a pattern or sets; and a node with a score, or rules.
    LocationConstraint {
        kind: LocationKind = Tag,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        resource: Option<String> = Attr("rsc"),
        pattern: Option<String> = Attr("rsc-pattern"),
        sets: Vec<ResourceSet> = List("resource_set", &[]),
        role: Option<String> = Attr("role"),
        node: Option<String> = Attr("node"),
        /// A number, `inf` or `-inf`.
        score: Option<String> = Score,
        rules: Vec<Rule> = List("rule", &[]),
        resource_discovery: Option<String> = Attr("resource-discovery"),
    }
}

part! {
    /// A resource follows another, or avoids it. It has those two, or sets.
    ColocationConstraint {
        kind: ColocationKind = Tag,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        /// A number, `inf` or `-inf`.
        score: Option<String> = Score,
        resource: Option<String> = Attr("rsc"),
        role: Option<String> = Attr("rsc-role"),
        with_resource: Option<String> = Attr("with-rsc"),
        with_role: Option<String> = Attr("with-rsc-role"),
        sets: Vec<ResourceSet> = List("resource_set", &[]),
        node_attribute: Option<String> = Attr("node-attribute"),
        influence: Option<String> = Attr("influence"),
    }
}

part! {
    /// One resource starts after another. It has `first` and `then`, or sets.
    OrderConstraint {
        kind: OrderKind = Tag,
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        /// `Mandatory`, `Optional` or `Serialize`.
        ordering: Option<String> = Attr("kind"),
        score: Option<String> = Score,
        first: Option<String> = Attr("first"),
        first_action: Option<String> = Attr("first-action"),
        then: Option<String> = Attr("then"),
        then_action: Option<String> = Attr("then-action"),
        sets: Vec<ResourceSet> = List("resource_set", &[]),
        symmetrical: Option<bool> = Attr("symmetrical"),
        require_all: Option<bool> = Attr("require-all"),
    }
}

part! {
    /// Resources run only at the site that holds a ticket.
    TicketConstraint {
        kind: TicketKind = Tag,
        ticket: String = Attr("ticket"),
    } {
        /// In a request it may be left out.
        id: Option<String> = Id,
        resource: Option<String> = Attr("rsc"),
        role: Option<String> = Attr("rsc-role"),
        sets: Vec<ResourceSet> = List("resource_set", &[]),
        loss_policy: Option<String> = Attr("loss-policy"),
    }
}

choice!(Constraint: ColocationConstraint "rsc_colocation", OrderConstraint "rsc_order", TicketConstraint "rsc_ticket", LocationConstraint _);
