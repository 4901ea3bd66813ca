//! XPath 1.0 over a document, as far as a document without namespaces, comments and processing
//! instructions needs it (W3C recommendation of 1999).
//!
//! Left out: variables, `id()`, `lang()` and the namespace axis. They are refused by name.

mod eval;
mod parse;

use crate::cib::Element;

/// The elements of a document in its order, each with what is around it, so that an expression looks at none of
/// them more often than it has to.
#[derive(Debug)]
pub struct Index<'a>(Vec<Entry<'a>>);

#[derive(Debug)]
struct Entry<'a> {
    element: &'a Element,
    parent: Option<usize>,
    /// Behind its last descendant.
    end: usize,
}

impl<'a> Index<'a> {
    /// Of an element and everything in it.
    pub fn new(root: &'a Element) -> Index<'a> {
        let mut entries = vec![Entry { element: root, parent: None, end: 0 }];
        // Elements whose children are being added.
        let mut open = vec![(0, root.children())];
        while let Some((parent, children)) = open.last_mut() {
            let (parent, next) = (*parent, children.next());
            let at = entries.len();
            match next {
                Some(element) => {
                    entries.push(Entry { element, parent: Some(parent), end: 0 });
                    open.push((at, element.children()));
                }
                None => {
                    entries[parent].end = at;
                    open.pop();
                }
            }
        }
        Index(entries)
    }

    /// How many elements there are; their numbers are those below.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// An element by its number.
    pub fn element(&self, at: usize) -> &'a Element {
        self.0[at].element
    }

    /// What an element is in; the first one is in nothing.
    pub fn parent(&self, at: usize) -> Option<usize> {
        self.0[at].parent
    }

    /// The number behind the last element in another one, which are all numbers from it on.
    pub fn end(&self, of: usize) -> usize {
        self.0[of].end
    }

    /// The elements in another one, without what is in them.
    pub fn children(&self, of: usize) -> impl Iterator<Item = usize> + '_ {
        let end = self.0[of].end;
        let first = Some(of + 1).filter(|at| *at < end);
        std::iter::successors(first, move |at| Some(self.0[*at].end).filter(|next| *next < end))
    }

    /// The positions of children that lead to an element from the first one.
    fn path(&self, at: usize) -> Vec<usize> {
        let mut path = Vec::new();
        let mut here = at;
        while let Some(parent) = self.parent(here) {
            path.push(self.children(parent).take_while(|child| *child < here).count());
            here = parent;
        }
        path.reverse();
        path
    }
}

/// A node: the number of an element (`None`: the root above the document's element), and the position of an
/// attribute if it is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Node {
    at: Option<usize>,
    attribute: Option<usize>,
}

/// A parsed expression.
#[derive(Debug)]
pub struct XPath(Expression);

#[derive(Clone, Debug, PartialEq)]
enum Expression {
    Number(f64),
    Text(String),
    Call(Function, Vec<Expression>),
    Negative(Box<Expression>),
    Binary(Operator, Box<Expression>, Box<Expression>),
    /// What the steps begin with (`None`: the context node, or the root if absolute), filters on
    /// that, and the steps.
    Path {
        start: Start,
        filters: Vec<Expression>,
        steps: Vec<Step>,
    },
}

#[derive(Clone, Debug, PartialEq)]
enum Start {
    Context,
    Root,
    Expression(Box<Expression>),
}

#[derive(Clone, Debug, PartialEq)]
struct Step {
    axis: Axis,
    test: Test,
    predicates: Vec<Expression>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Axis {
    Child,
    Descendant,
    DescendantOrSelf,
    Parent,
    Ancestor,
    AncestorOrSelf,
    Itself,
    FollowingSibling,
    PrecedingSibling,
    Attribute,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Test {
    /// `node()`.
    Any,
    /// `text()`: there is no text that a path could select here.
    Text,
    /// `*`.
    AnyName,
    Name(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Plus,
    Minus,
    Times,
    Div,
    Mod,
    Union,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Function {
    Last,
    Position,
    Count,
    Name,
    String,
    Concat,
    StartsWith,
    Contains,
    SubstringBefore,
    SubstringAfter,
    Substring,
    StringLength,
    NormalizeSpace,
    Translate,
    Not,
    True,
    False,
    Boolean,
    Number,
    Sum,
    Floor,
    Ceiling,
    Round,
}

impl XPath {
    /// Parses an expression.
    ///
    /// # Errors
    /// Says what is not understood.
    pub fn parse(text: &str) -> Result<XPath, String> {
        parse::expression(text).map(XPath)
    }

    /// The positions that lead to each selected element, in document order. An attribute stands
    /// for its element, as `cibadmin` shows it. A value selects nothing.
    pub fn select(&self, root: &Element) -> Vec<Vec<usize>> {
        let index = Index::new(root);
        self.select_in(&index).into_iter().map(|at| index.path(at)).collect()
    }

    /// The numbers of the same elements.
    pub fn select_in(&self, index: &Index<'_>) -> Vec<usize> {
        eval::select(&self.0, index, usize::MAX).unwrap_or_default()
    }

    /// As [`XPath::select`], for an untrusted expression: nested predicates can take exponential time. None if the
    /// evaluation would visit more than `budget` nodes.
    pub fn select_within(&self, root: &Element, budget: usize) -> Option<Vec<Vec<usize>>> {
        let index = Index::new(root);
        let found = eval::select(&self.0, &index, budget)?;
        Some(found.into_iter().map(|at| index.path(at)).collect())
    }
}

/// The element at a path of child positions.
pub fn at<'a>(root: &'a Element, path: &[usize]) -> Option<&'a Element> {
    path.iter().try_fold(root, |e, at| e.children().nth(*at))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    fn ids(text: &str) -> Vec<String> {
        let document = "<cib><a id='1'><b id='2' x='y z' n='10'/><b id='3' n='9'/></a>\
                        <c><a id='4'><b id='5'/></a></c></cib>";
        let cib = parse(document).unwrap();
        let found = XPath::parse(text).unwrap().select(&cib);
        found.iter().map(|p| at(&cib, p).unwrap().id().unwrap_or("-").to_string()).collect()
    }

    #[test]
    fn paths_and_axes() {
        assert_eq!(ids("//b"), ["2", "3", "5"]);
        assert_eq!(ids("/cib/a/b"), ["2", "3"]);
        assert_eq!(ids("//c//b"), ["5"]);
        assert_eq!(ids("/cib"), ["-"]);
        assert_eq!(ids("//b[@id='3']/.."), ["1"]);
        assert_eq!(ids("//b[@id='3']/preceding-sibling::*"), ["2"]);
        assert_eq!(ids("//b/ancestor::a"), ["1", "4"]);
        assert_eq!(ids("//a/@id"), ["1", "4"]);
        assert_eq!(ids("//a[@id='4'] | //b[@x]"), ["2", "4"]);
        assert_eq!(ids("//*[not(*)]"), ["2", "3", "5"]);
    }

    #[test]
    fn predicates_and_functions() {
        assert_eq!(ids("//b[1]"), ["2", "5"]);
        assert_eq!(ids("(//b)[last()]"), ["5"]);
        assert_eq!(ids("//b[@id=\"2\" and @x='y z']"), ["2"]);
        assert_eq!(ids("//b[@n > 9 or position()=2]"), ["2", "3"]);
        assert_eq!(ids("//a[count(b)=2]"), ["1"]);
        assert_eq!(ids("//b[contains(@x,'z')][starts-with(@x,'y')]"), ["2"]);
        assert_eq!(ids("//b[@id != '2'][@n]"), ["3"]);
        assert_eq!(ids("//b[@n = 5 + 4]"), ["3"]);
        assert_eq!(ids("//a[b/@id = '5']"), ["4"]);
        assert_eq!(ids("//*[name()='c']/a"), ["4"]);
    }

    #[test]
    fn translate_replaces_and_removes_characters() {
        assert_eq!(ids("//b[translate(@x,'yz','YZ')='Y Z']"), ["2"]);
        assert_eq!(ids("//b[translate(@x,'yy ','ab')='az']"), ["2"]);
        assert!(XPath::parse("translate('a','b')").is_err());
    }

    #[test]
    fn evaluation_stops_when_the_budget_is_spent() {
        let cib = parse(&format!("<cib>{}</cib>", "<a/>".repeat(100))).unwrap();
        let within = |text| XPath::parse(text).unwrap().select_within(&cib, 10_000);
        assert_eq!(within("//a").map(|found| found.len()), Some(100));
        assert_eq!(within("//a[//a[//a[//a[//a[//a[//a]]]]]]"), None);
    }

    #[test]
    fn nonsense_is_refused() {
        for bad in ["", "//", "//a[", "//a[x", "//a[@x=]", "a b", "$x", "id('a')", "a['"] {
            assert!(XPath::parse(bad).is_err(), "{bad}");
        }
        let deep = "(".repeat(100_000);
        assert!(XPath::parse(&deep).is_err());
    }
}
