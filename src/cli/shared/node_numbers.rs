//! Finds a node by the number at the end of its name: `2` means `node-2`, or the service `kv2`.

use std::collections::BTreeMap;

use crate::base::types::NodeId;

/// Returns the nodes by their numbers. A number that ends two names means neither of them.
pub(crate) fn by_number<'a>(ids: impl Iterator<Item = &'a NodeId>) -> BTreeMap<String, NodeId> {
    let mut owners: BTreeMap<u32, Vec<&NodeId>> = BTreeMap::new();
    for id in ids.filter(|id| !id.is_address()) {
        let name = id.as_str();
        let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
        if let Ok(number) = name[stem.len()..].parse() {
            owners.entry(number).or_default().push(id);
        }
    }

    owners.retain(|_, ids| ids.len() == 1);
    owners
        .into_iter()
        .map(|(number, ids)| (number.to_string(), ids[0].clone()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_means_the_only_name_that_ends_in_it() {
        let names = [
            "node-12",
            "kv2",
            "db_03",
            "a-1",
            "b-1",
            "primary",
            "http://localhost:4",
        ];
        let ids = names.map(|name| NodeId::new(name).unwrap());

        let found = by_number(ids.iter());

        let found = Vec::from_iter(found.iter().map(|(number, id)| format!("{number}={id}")));
        assert_eq!(found, ["12=node-12", "2=kv2", "3=db_03"]);
    }
}
