use serde_json::{Value, json};

use super::*;
use crate::session::cleanup::{listing::Listing, targets::CleanupTarget};

fn listing<'a>(inventory: &'a mut Inventory, plural: &str) -> &'a mut Listing {
    let resource = Resource {
        plural: plural.to_owned(),
        ..Resource::default()
    };
    &mut inventory
        .add(CleanupTarget::new(Arc::new(resource)))
        .listing
}

fn object(metadata: &Value) -> ListedObject {
    ListedObject::new(&"r1".parse().unwrap(), metadata)
}

#[test]
fn secret_waits_for_a_dependent_only_while_the_garbage_collector_may_delete_it() {
    for is_terminating in [false, true] {
        let mut inventory = Inventory::default();
        for plural in ["secrets", "widgets"] {
            let owned = &mut listing(&mut inventory, plural).owned;
            owned.insert(plural.to_owned(), object(&json!({"uid": plural})));
        }
        let mut dependent = object(
            &json!({"uid": "child", "ownerReferences": [{"uid": "widgets"}], "finalizers": ["example.io/a"]}),
        );
        listing(&mut inventory, "configmaps").dependents = vec![dependent.clone()];
        let start = Instant::now();
        let mut order = DeletionOrder::new(Arc::default(), start + 10 * GARBAGE_COLLECTOR_TIMEOUT);
        let step = order.next_step(&inventory, start);
        assert!(
            matches!(&step, Step::Delete(batch) if batch.resource.plural == "widgets"),
            "{step:?}"
        );

        listing(&mut inventory, "widgets").owned.clear();
        dependent.terminating = is_terminating;
        listing(&mut inventory, "configmaps").dependents = vec![dependent];
        let timeout = start + GARBAGE_COLLECTOR_TIMEOUT;
        for now in [start, start + STALL_TIMEOUT, timeout] {
            let step = order.next_step(&inventory, now);
            assert!(matches!(step, Step::Wait { .. }), "{step:?}");
        }
        let step = order.next_step(&inventory, timeout);
        match is_terminating {
            true => assert!(matches!(step, Step::Wait { .. }), "{step:?}"),
            false => assert!(matches!(step, Step::Relist), "{step:?}"),
        }
    }
}
