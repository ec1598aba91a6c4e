use super::*;

#[test]
fn sorts_and_escapes_query_like_go() {
    let mut query = Query::default();
    assert_eq!(query.suffix(), "");
    query
        .set("watch", "true")
        .set("labelSelector", "app=a,tier in (x, y)")
        .set("fieldSelector", "spec.nodeName!=n1/ü")
        .set("container", "")
        .set("limit", "1")
        .set("limit", "500");
    assert_eq!(
        query.suffix(),
        "?fieldSelector=spec.nodeName%21%3Dn1%2F%C3%BC&labelSelector=app%3Da%2Ctier+in+%28x%2C+y%29\
         &limit=500&watch=true"
    );
    query.set("limit", "");
    assert!(!query.suffix().contains("limit"));
}
