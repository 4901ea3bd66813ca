//! What each CIB operation does to a document.

use crm_core::cib::{Element, Patch, Version};
use crm_core::edit;
use crm_core::xpath::{self, XPath};

use crate::cluster::{Failure, number, payload, rc};

/// Bits of `cib_callopt`.
const XPATH: u32 = 1 << 1;
const MULTIPLE: u32 = 1 << 2;
const CAN_CREATE: u32 = 1 << 3;
const NO_CHILDREN: u32 = 1 << 5;
const ADDRESS: u32 = 1 << 6;
const DRY_RUN: u32 = 1 << 9;

/// The longest XPath, in bytes.
const MAX_XPATH: usize = 16 << 10;
/// The nodes that an XPath may visit: several passes over the largest CIB.
const XPATH_BUDGET: usize = 50_000_000;
/// The requests in one transaction.
const MAX_TRANSACTION: usize = 1024;

/// One `cib_command`.
pub(super) struct Call<'a> {
    pub operation: &'a str,
    options: u32,
    /// A section, or an XPath.
    section: &'a str,
    data: Option<&'a Element>,
}

fn no_such() -> Failure {
    Failure::new(rc::NO_SUCH, "the object does not exist")
}

fn require_not_older(input: &Element, cib: &Element) -> Result<(), Failure> {
    match Version::of(input).configuration() < Version::of(cib).configuration() {
        true => Err(Failure::new(rc::OLD_DATA, "the input is older than the configuration")),
        false => Ok(()),
    }
}

impl<'a> Call<'a> {
    pub fn new(request: &'a Element) -> Call<'a> {
        let section = request.attr("cib_section").filter(|name| !matches!(*name, "" | "cib"));
        Call {
            operation: request.attr("cib_op").unwrap_or_default(),
            options: number(request, "cib_callopt"),
            section: section.unwrap_or("all"),
            data: payload(request, "cib_calldata"),
        }
    }

    fn has(&self, option: u32) -> bool {
        self.options & option != 0
    }

    pub fn is_dry_run(&self) -> bool {
        self.has(DRY_RUN)
    }

    /// The positions of the elements that the XPath selects.
    fn select(&self, cib: &Element) -> Result<Vec<Vec<usize>>, Failure> {
        let too_big = || Failure::new(rc::TOO_BIG, "the XPath is too long or too expensive");
        if self.section.len() > MAX_XPATH {
            return Err(too_big());
        }
        let path = XPath::parse(self.section).map_err(|why| Failure::new(rc::INVALID, why))?;
        path.select_within(cib, XPATH_BUDGET).ok_or_else(too_big)
    }

    pub fn query(&self, cib: &Element) -> Result<Element, Failure> {
        let shown = |element: &Element| match self.has(NO_CHILDREN) {
            true => edit::without_children(element),
            false => element.clone(),
        };
        if !self.has(XPATH) {
            return edit::section(cib, self.section).map(shown).ok_or_else(no_such);
        }
        let found =
            Some(self.select(cib)?).filter(|found| !found.is_empty()).ok_or_else(no_such)?;
        if self.has(ADDRESS) {
            let address =
                |path| Element::new("xpath-query-path").with("id", edit::node_path(cib, path));
            let addresses = found.iter().map(|path| address(path));
            return Ok(addresses.fold(Element::new("xpath-query"), Element::with_child));
        }
        Ok(edit::query_result(
            found.iter().filter_map(|at| xpath::at(cib, at)).map(shown).collect(),
        ))
    }

    pub fn apply(&self, cib: &mut Element) -> Result<(), Failure> {
        match self.operation {
            "cib_create" | "cib_modify" | "cib_replace" | "cib_delete" if self.has(XPATH) => {
                self.apply_at_xpath(cib)
            }
            "cib_create" => self.create(cib),
            "cib_modify" => self.modify(cib),
            "cib_replace" => self.replace(cib),
            "cib_delete" => self.delete(cib),
            "cib_apply_diff" => self.patch(cib),
            "cib_commit_transact" => self.transaction(cib),
            "cib_erase" => {
                *cib.child_or_insert("configuration") = edit::empty_configuration();
                Ok(())
            }
            "cib_bump" => Ok(()),
            _ => Err(Failure::unsupported()),
        }
    }

    /// The request's input. Of a whole CIB, only the named section counts.
    fn input(&self) -> Result<&'a Element, Failure> {
        let input = self.data.and_then(|data| match data.name() {
            "cib" => edit::section(data, self.section),
            _ => Some(data),
        });
        input.ok_or_else(|| Failure::new(rc::INVALID, "the request has no input"))
    }

    fn section<'c>(&self, cib: &'c mut Element) -> Result<&'c mut Element, Failure> {
        edit::section_mut(cib, self.section).ok_or_else(no_such)
    }

    fn apply_at_xpath(&self, cib: &mut Element) -> Result<(), Failure> {
        let mut found = self.select(cib)?;
        if !self.has(MULTIPLE) {
            found.truncate(1);
        }
        if found.is_empty() && self.operation != "cib_delete" {
            return Err(no_such());
        }
        // From the end, so that earlier positions stay valid.
        for path in found.iter().rev() {
            if self.operation == "cib_delete" {
                edit::remove_at(cib, path);
                continue;
            }
            let (target, input) = (edit::at_mut(cib, path).ok_or_else(no_such)?, self.input()?);
            match self.operation {
                "cib_create" => target.push(input.clone()),
                "cib_replace" => target.clone_from(input),
                _ => edit::update(edit::find_same(target, input).ok_or_else(no_such)?, input),
            }
        }
        Ok(())
    }

    fn create(&self, cib: &mut Element) -> Result<(), Failure> {
        if self.section == "all" {
            return Err(Failure::new(rc::INVALID, "the request names no section"));
        }
        let (input, section) = (self.input()?, self.section(cib)?);
        for object in edit::objects(input) {
            if edit::find_same(section, &object).is_some() {
                let id = object.id().unwrap_or(object.name());
                return Err(Failure::new(rc::EXISTS, format!("'{id}' already exists")));
            }
            section.push(object);
        }
        Ok(())
    }

    fn modify(&self, cib: &mut Element) -> Result<(), Failure> {
        let (input, section) = (self.input()?, self.section(cib)?);
        match edit::find_same(section, input) {
            Some(old) => edit::update(old, input),
            None if self.has(CAN_CREATE) => section.push(input.clone()),
            None => return Err(no_such()),
        }
        Ok(())
    }

    fn replace(&self, cib: &mut Element) -> Result<(), Failure> {
        let input = self.input()?;
        let target = match input.name() {
            "cib" => require_not_older(input, cib).map(|()| cib)?,
            name if name == "configuration" || edit::SECTIONS.contains(&name) => {
                edit::section_mut(cib, name).ok_or_else(no_such)?
            }
            _ => edit::find_same(self.section(cib)?, input).ok_or_else(no_such)?,
        };
        target.clone_from(input);
        Ok(())
    }

    fn delete(&self, cib: &mut Element) -> Result<(), Failure> {
        let (input, section) = (self.input()?, self.section(cib)?);
        match input.name() == self.section {
            true => input.children().for_each(|object| edit::remove_matching(section, object)),
            false => edit::remove_matching(section, input),
        }
        Ok(())
    }

    fn patch(&self, cib: &mut Element) -> Result<(), Failure> {
        let diff = self.input()?;
        if let Some(source) = diff.at(&["version", "source"]) {
            require_not_older(source, cib)?;
        }
        let patched = Patch::from_xml(diff).and_then(|patch| patch.apply(cib));
        *cib = patched.map_err(|error| Failure::new(rc::PATCH_FAILED, error.to_string()))?;
        Ok(())
    }

    /// Several changes in one commit.
    fn transaction(&self, cib: &mut Element) -> Result<(), Failure> {
        let calls: Vec<Call<'_>> = self.input()?.children().map(Call::new).collect();
        if calls.len() > MAX_TRANSACTION
            || calls.iter().any(|call| call.operation == self.operation)
        {
            return Err(Failure::new(rc::TOO_BIG, "the transaction is too long, or nested"));
        }
        calls.iter().try_for_each(|call| call.apply(cib))
    }
}
