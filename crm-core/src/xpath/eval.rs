//! What an expression selects.

use std::cell::Cell;
use std::cmp::Ordering;

use super::{Axis, Expression, Function, Index, Node, Operator, Start, Step, Test};
use crate::cib::Element;

enum Value {
    Nodes(Vec<Node>),
    Truth(bool),
    Number(f64),
    Text(String),
}

/// Where an expression is evaluated.
struct Context<'a> {
    index: &'a Index<'a>,
    node: Node,
    position: usize,
    size: usize,
    /// The work that may still be done. At 0, every path is empty and the result is discarded.
    budget: &'a Cell<usize>,
}

/// The selected elements; none if `budget` does not suffice.
pub(super) fn select(
    expression: &Expression,
    index: &Index<'_>,
    budget: usize,
) -> Option<Vec<usize>> {
    let budget = Cell::new(budget);
    let context = Context { index, node: TOP, position: 1, size: 1, budget: &budget };
    let Value::Nodes(nodes) = context.value(expression) else { return Some(Vec::new()) };
    let mut found: Vec<usize> = nodes.into_iter().filter_map(|n| n.at).collect();
    found.sort_unstable();
    found.dedup();
    (budget.get() > 0).then_some(found)
}

/// The root above the document's element.
const TOP: Node = Node { at: None, attribute: None };

impl Context<'_> {
    /// Charges work to the budget. False once that is spent.
    fn spend(&self, work: usize) -> bool {
        self.budget.set(self.budget.get().saturating_sub(work));
        self.budget.get() > 0
    }

    fn element(&self, node: &Node) -> Option<&Element> {
        Some(self.index.element(node.at?))
    }

    /// The value of an attribute, the text of an element.
    fn text_of(&self, node: &Node) -> String {
        let Some(element) = self.element(node) else { return String::new() };
        match node.attribute {
            Some(at) => element.attrs().nth(at).map(|(_, v)| v.to_string()).unwrap_or_default(),
            None => element.text(),
        }
    }

    fn name_of(&self, node: &Node) -> String {
        let Some(element) = self.element(node) else { return String::new() };
        match node.attribute {
            Some(at) => element.attrs().nth(at).map(|(n, _)| n.to_string()).unwrap_or_default(),
            None => element.name().to_string(),
        }
    }

    fn value(&self, expression: &Expression) -> Value {
        if !self.spend(1) {
            return Value::Nodes(Vec::new());
        }
        match expression {
            Expression::Number(number) => Value::Number(*number),
            Expression::Text(text) => Value::Text(text.clone()),
            Expression::Negative(inner) => Value::Number(-self.number(&self.value(inner))),
            Expression::Binary(operator, left, right) => self.binary(*operator, left, right),
            Expression::Call(function, arguments) => self.call(*function, arguments),
            Expression::Path { start, filters, steps } => self.path(start, filters, steps),
        }
    }

    fn path(&self, start: &Start, filters: &[Expression], steps: &[Step]) -> Value {
        let mut nodes = match start {
            Start::Context => vec![self.node],
            Start::Root => vec![TOP],
            Start::Expression(inner) => match self.value(inner) {
                Value::Nodes(nodes) => nodes,
                Value::Truth(_) | Value::Number(_) | Value::Text(_) => Vec::new(),
            },
        };
        for filter in filters {
            nodes = self.filtered(nodes, filter);
        }
        for step in steps {
            let mut next = Vec::new();
            for node in &nodes {
                let mut found = self.along(*node, step.axis);
                if !self.spend(found.len()) {
                    return Value::Nodes(Vec::new());
                }
                found.retain(|n| self.passes(n, step));
                for predicate in &step.predicates {
                    found = self.filtered(found, predicate);
                }
                next.extend(found);
            }
            next.sort();
            next.dedup();
            nodes = next;
        }
        Value::Nodes(nodes)
    }

    fn filtered(&self, nodes: Vec<Node>, predicate: &Expression) -> Vec<Node> {
        let size = nodes.len();
        let keeps = |position: usize, node: &Node| {
            let context = Context { node: *node, position, size, ..*self };
            match context.value(predicate) {
                #[allow(clippy::cast_precision_loss)] // positions are small
                Value::Number(number) => number == position as f64,
                other => context.truth(&other),
            }
        };
        let numbered = nodes.into_iter().enumerate();
        numbered.filter(|(at, node)| keeps(at + 1, node)).map(|(_, node)| node).collect()
    }

    /// The nodes along an axis, the nearest first.
    fn along(&self, node: Node, axis: Axis) -> Vec<Node> {
        match axis {
            Axis::Itself => vec![node],
            Axis::Child => self.children(node),
            Axis::Descendant => self.descendants(node),
            Axis::DescendantOrSelf => {
                let mut all = vec![node];
                all.extend(self.descendants(node));
                all
            }
            Axis::Parent => self.parent(node).into_iter().collect(),
            Axis::Ancestor => self.ancestors(node),
            Axis::AncestorOrSelf => {
                let mut all = vec![node];
                all.extend(self.ancestors(node));
                all
            }
            Axis::FollowingSibling => self.siblings(node, Ordering::Greater),
            Axis::PrecedingSibling => {
                let mut before = self.siblings(node, Ordering::Less);
                before.reverse();
                before
            }
            Axis::Attribute => {
                let count = match node.attribute {
                    None => self.element(&node).map_or(0, |e| e.attrs().len()),
                    Some(_) => 0,
                };
                let of = |at| Node { attribute: Some(at), ..node };
                (0..count).map(of).collect()
            }
        }
    }

    fn children(&self, node: Node) -> Vec<Node> {
        match node {
            Node { attribute: Some(_), .. } => Vec::new(),
            Node { at: None, .. } => vec![element(0)],
            Node { at: Some(at), .. } => self.index.children(at).map(element).collect(),
        }
    }

    fn descendants(&self, node: Node) -> Vec<Node> {
        match node {
            Node { attribute: Some(_), .. } => Vec::new(),
            Node { at: None, .. } => (0..self.index.count()).map(element).collect(),
            Node { at: Some(at), .. } => (at + 1..self.index.0[at].end).map(element).collect(),
        }
    }

    fn siblings(&self, node: Node, side: Ordering) -> Vec<Node> {
        let all = self.parent(node).filter(|_| node.attribute.is_none());
        let all = all.map_or_else(Vec::new, |p| self.children(p));
        all.into_iter().filter(|n| n.cmp(&node) == side).collect()
    }

    fn parent(&self, node: Node) -> Option<Node> {
        match node {
            Node { attribute: Some(_), at } => Some(Node { at, attribute: None }),
            Node { at, .. } => Some(Node { at: self.index.parent(at?), attribute: None }),
        }
    }

    /// The nearest first.
    fn ancestors(&self, node: Node) -> Vec<Node> {
        std::iter::successors(self.parent(node), |node| self.parent(*node)).collect()
    }

    fn passes(&self, node: &Node, step: &Step) -> bool {
        match &step.test {
            Test::Any => true,
            Test::Text => false,
            Test::AnyName => node.at.is_some(),
            Test::Name(name) => self.name_of(node) == *name,
        }
    }

    fn binary(&self, operator: Operator, left: &Expression, right: &Expression) -> Value {
        let left = self.value(left);
        match operator {
            Operator::Or => {
                return Value::Truth(self.truth(&left) || self.truth(&self.value(right)));
            }
            Operator::And => {
                return Value::Truth(self.truth(&left) && self.truth(&self.value(right)));
            }
            _ => {}
        }
        let right = self.value(right);
        let (a, b) = (|| self.number(&left), || self.number(&right));
        match operator {
            Operator::Or | Operator::And => Value::Truth(false),
            Operator::Plus => Value::Number(a() + b()),
            Operator::Minus => Value::Number(a() - b()),
            Operator::Times => Value::Number(a() * b()),
            Operator::Div => Value::Number(a() / b()),
            Operator::Mod => Value::Number(a() % b()),
            Operator::Union => match (left, right) {
                (Value::Nodes(mut all), Value::Nodes(more)) => {
                    all.extend(more);
                    all.sort();
                    all.dedup();
                    Value::Nodes(all)
                }
                (_, _) => Value::Nodes(Vec::new()),
            },
            Operator::Equal
            | Operator::NotEqual
            | Operator::Less
            | Operator::LessOrEqual
            | Operator::Greater
            | Operator::GreaterOrEqual => Value::Truth(self.compare(operator, &left, &right)),
        }
    }

    /// Section 3.4: a node set compares if any of its nodes does.
    fn compare(&self, operator: Operator, left: &Value, right: &Value) -> bool {
        let texts = |nodes: &[Node]| -> Vec<Value> {
            let nodes = if self.spend(nodes.len()) { nodes } else { &[] };
            nodes.iter().map(|n| Value::Text(self.text_of(n))).collect()
        };
        match (left, right) {
            (Value::Nodes(nodes), other) if !matches!(other, Value::Truth(_)) => {
                texts(nodes).iter().any(|text| self.compare(operator, text, other))
            }
            (other, Value::Nodes(nodes)) if !matches!(other, Value::Truth(_)) => {
                texts(nodes).iter().any(|text| self.compare(operator, other, text))
            }
            (_, _) => self.compare_single(operator, left, right),
        }
    }

    fn compare_single(&self, operator: Operator, left: &Value, right: &Value) -> bool {
        let equal = || match (left, right) {
            (Value::Truth(_), _) | (_, Value::Truth(_)) => self.truth(left) == self.truth(right),
            (Value::Number(_), _) | (_, Value::Number(_)) => {
                self.number(left) == self.number(right)
            }
            (_, _) => self.text(left) == self.text(right),
        };
        match operator {
            Operator::Equal => equal(),
            Operator::NotEqual => !equal(),
            Operator::Less => self.number(left) < self.number(right),
            Operator::LessOrEqual => self.number(left) <= self.number(right),
            Operator::Greater => self.number(left) > self.number(right),
            Operator::GreaterOrEqual => self.number(left) >= self.number(right),
            _ => false,
        }
    }

    fn call(&self, function: Function, arguments: &[Expression]) -> Value {
        let value = |at: usize| match arguments.get(at) {
            Some(argument) => self.value(argument),
            None => Value::Nodes(vec![self.node]),
        };
        let text = |at: usize| self.text(&value(at));
        let number = |at: usize| self.number(&value(at));
        let nodes = |at: usize| match value(at) {
            Value::Nodes(nodes) => nodes,
            Value::Truth(_) | Value::Number(_) | Value::Text(_) => Vec::new(),
        };
        #[allow(clippy::cast_precision_loss)] // counts of nodes are small
        let count = |n: usize| Value::Number(n as f64);
        match function {
            Function::Last => count(self.size),
            Function::Position => count(self.position),
            Function::Count => count(nodes(0).len()),
            Function::Name => {
                Value::Text(nodes(0).first().map(|n| self.name_of(n)).unwrap_or_default())
            }
            Function::String => Value::Text(text(0)),
            Function::Concat => Value::Text((0..arguments.len()).map(text).collect()),
            Function::StartsWith => Value::Truth(text(0).starts_with(&text(1))),
            Function::Contains => Value::Truth(text(0).contains(&text(1))),
            Function::SubstringBefore => {
                let (whole, part) = (text(0), text(1));
                Value::Text(whole.split_once(&part).map(|(a, _)| a.to_string()).unwrap_or_default())
            }
            Function::SubstringAfter => {
                let (whole, part) = (text(0), text(1));
                Value::Text(whole.split_once(&part).map(|(_, b)| b.to_string()).unwrap_or_default())
            }
            Function::Substring => {
                let from = number(1).round();
                let end = arguments.get(2).map_or(f64::INFINITY, |_| from + number(2).round());
                #[allow(clippy::cast_precision_loss)] // positions are small
                let inside = |at: usize| (at + 1) as f64 >= from && ((at + 1) as f64) < end;
                let whole = text(0);
                let part = whole.chars().enumerate().filter(|(at, _)| inside(*at));
                Value::Text(part.map(|(_, c)| c).collect())
            }
            Function::StringLength => count(text(0).chars().count()),
            Function::NormalizeSpace => {
                Value::Text(text(0).split_whitespace().collect::<Vec<_>>().join(" "))
            }
            Function::Translate => {
                let (whole, from, to) = (text(0), text(1), text(2));
                let replace = |c: char| match from.chars().position(|known| known == c) {
                    Some(at) => to.chars().nth(at),
                    None => Some(c),
                };
                match self.spend(whole.len().saturating_mul(from.len()) / 64) {
                    true => Value::Text(whole.chars().filter_map(replace).collect()),
                    false => Value::Text(String::new()),
                }
            }
            Function::Not => Value::Truth(!self.truth(&value(0))),
            Function::True => Value::Truth(true),
            Function::False => Value::Truth(false),
            Function::Boolean => Value::Truth(self.truth(&value(0))),
            Function::Number => Value::Number(number(0)),
            Function::Sum => {
                let numbers = nodes(0).into_iter().map(|n| to_number(&self.text_of(&n)));
                Value::Number(numbers.sum())
            }
            Function::Floor => Value::Number(number(0).floor()),
            Function::Ceiling => Value::Number(number(0).ceil()),
            Function::Round => Value::Number((number(0) + 0.5).floor()),
        }
    }

    fn truth(&self, value: &Value) -> bool {
        match value {
            Value::Nodes(nodes) => !nodes.is_empty(),
            Value::Truth(truth) => *truth,
            Value::Number(number) => *number != 0.0 && !number.is_nan(),
            Value::Text(text) => !text.is_empty(),
        }
    }

    fn number(&self, value: &Value) -> f64 {
        match value {
            Value::Number(number) => *number,
            Value::Truth(truth) => f64::from(u8::from(*truth)),
            Value::Nodes(_) | Value::Text(_) => to_number(&self.text(value)),
        }
    }

    fn text(&self, value: &Value) -> String {
        match value {
            Value::Nodes(nodes) => nodes.first().map(|n| self.text_of(n)).unwrap_or_default(),
            Value::Truth(truth) => truth.to_string(),
            Value::Number(number) => number.to_string(),
            Value::Text(text) => text.clone(),
        }
    }
}

fn to_number(text: &str) -> f64 {
    text.trim().parse().unwrap_or(f64::NAN)
}

fn element(at: usize) -> Node {
    Node { at: Some(at), attribute: None }
}
