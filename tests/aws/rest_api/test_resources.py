"""Resources."""

from harness import assert_sets_every_member, error_of
from routing import (
    MOCK,
    add_method,
    add_resource,
    bad_request,
    conflict,
    members,
    missing,
    patches,
    status_of,
)


def paths(apigateway, api):
    return sorted(item["path"] for item in apigateway.get_resources(restApiId=api["id"], limit=500)["items"])


def test_round_trip(apigateway, api):
    root = api["rootResourceId"]
    assert apigateway.get_resources(restApiId=api["id"])["items"] == [{"id": root, "path": "/"}]
    arguments = {"restApiId": api["id"], "parentId": root, "pathPart": "pets"}
    assert_sets_every_member(apigateway, "CreateResource", arguments)
    created = apigateway.create_resource(**arguments)
    expected = {"id": created["id"], "parentId": root, "pathPart": "pets", "path": "/pets"}
    assert (status_of(created), members(created)) == (201, expected)
    assert members(apigateway.get_resource(restApiId=api["id"], resourceId=created["id"])) == expected


def test_methods_are_named_or_embedded(apigateway, api):
    key = add_method(apigateway, api, "/pets")
    apigateway.put_integration(**key, **MOCK)
    apigateway.put_method(**{**key, "httpMethod": "ANY"}, authorizationType="AWS_IAM")
    embedded = {verb: members(apigateway.get_method(**{**key, "httpMethod": verb})) for verb in ("GET", "ANY")}
    for arguments, expected in [({}, {"GET": {}, "ANY": {}}), ({"embed": ["methods"]}, embedded)]:
        resource = apigateway.get_resource(restApiId=api["id"], resourceId=key["resourceId"], **arguments)
        assert resource["resourceMethods"] == expected
        items = apigateway.get_resources(restApiId=api["id"], **arguments)["items"]
        assert {item["path"]: item.get("resourceMethods") for item in items} == {"/": None, "/pets": expected}


def test_pages_have_each_resource_once_with_its_methods(apigateway, api):
    for number in range(26):
        add_method(apigateway, api, f"/r{number}")
    first = apigateway.get_resources(restApiId=api["id"])
    last = apigateway.get_resources(restApiId=api["id"], position=first["position"])
    assert (len(first["items"]), len(last["items"]), "position" in last) == (25, 2, False)
    found = {item["path"]: item.get("resourceMethods") for item in first["items"] + last["items"]}
    assert found == {"/": None, **{f"/r{number}": {"GET": {}} for number in range(26)}}


def test_rename_and_move_update_the_descendants(apigateway, api):
    leaf = add_resource(apigateway, api, "/pets/{id}/toys")
    middle = apigateway.get_resource(restApiId=api["id"], resourceId=leaf)["parentId"]
    key = {"restApiId": api["id"], "resourceId": middle}
    assert apigateway.update_resource(**key, **patches(("replace", "/pathPart", "{name}")))["path"] == "/pets/{name}"
    assert paths(apigateway, api) == ["/", "/pets", "/pets/{name}", "/pets/{name}/toys"]
    shop = add_resource(apigateway, api, "/shop")
    apigateway.update_resource(**key, **patches(("replace", "/parentId", shop), ("replace", "/pathPart", "all")))
    assert paths(apigateway, api) == ["/", "/pets", "/shop", "/shop/all", "/shop/all/toys"]


def test_delete_removes_the_subtree_and_its_methods(apigateway, api):
    authorizer = apigateway.create_authorizer(
        restApiId=api["id"], name="pool", type="COGNITO_USER_POOLS", providerARNs=["arn:pool"]
    )
    key = add_method(apigateway, api, "/a/b/c", authorizationType="COGNITO_USER_POOLS", authorizerId=authorizer["id"])
    add_resource(apigateway, api, "/ab")
    top = next(item for item in apigateway.get_resources(restApiId=api["id"])["items"] if item["path"] == "/a")
    assert status_of(apigateway.delete_resource(restApiId=api["id"], resourceId=top["id"])) == 202
    assert paths(apigateway, api) == ["/", "/ab"]
    assert error_of(apigateway.get_method, **key) == missing("Resource")
    apigateway.delete_authorizer(restApiId=api["id"], authorizerId=authorizer["id"])
    assert error_of(apigateway.delete_resource, restApiId=api["id"], resourceId=top["id"]) == missing("Resource")
    assert error_of(apigateway.delete_resource, restApiId=api["id"], resourceId=api["rootResourceId"])[0] == 400


def test_create_errors(apigateway, api):
    root, greedy = api["rootResourceId"], add_resource(apigateway, api, "/{proxy+}")
    add_resource(apigateway, api, "/pets")
    characters = (
        "Resource's path part only allow a-zA-Z0-9._-: or a valid greedy path variable and curly braces at the "
        "beginning and the end."
    )
    sibling = "A sibling ({proxy+}) of this resource already has a variable path part -- only one is allowed"
    for parent, part, expected in [
        ("nothing", "a", missing("Resource")),
        ("a/b", "a", missing("Resource")),
        (root, "pets", conflict("Another resource with the same parent already has this name: pets")),
        (root, "{id}", bad_request(sibling)),
        (root, "a/b", bad_request(characters)),
        (root, "", bad_request(characters)),
        (greedy, "a", bad_request("Cannot create a child of a resource with a greedy path variable: {proxy+}")),
    ]:
        assert error_of(apigateway.create_resource, restApiId=api["id"], parentId=parent, pathPart=part) == expected
    assert error_of(apigateway.create_resource, restApiId="nothing", parentId=root, pathPart="a")[0] == 404
    assert paths(apigateway, api) == ["/", "/pets", "/{proxy+}"]


def test_update_errors(apigateway, api):
    leaf = add_resource(apigateway, api, "/a/b/a")
    root = api["rootResourceId"]
    top = next(item["id"] for item in apigateway.get_resources(restApiId=api["id"])["items"] if item["path"] == "/a")
    path = "Invalid patch path  '/path' specified for op 'replace'. Must be one of: [/parentId, /pathPart]"
    operation = "Invalid patch path  '/pathPart' specified for op 'add'. Please choose supported operations"
    duplicate = conflict("Another resource with the same parent already has this name: a")
    for resource, patch, expected in [
        ("nothing", ("replace", "/pathPart", "x"), missing("Resource")),
        (top, ("replace", "/parentId", "nothing"), missing("Resource")),
        (top, ("replace", "/parentId", leaf), bad_request("Resources cannot be cyclical.")),
        (top, ("replace", "/path", "x"), bad_request(path)),
        (top, ("add", "/pathPart", "x"), bad_request(operation)),
        (leaf, ("replace", "/parentId", root), duplicate),
        (root, ("replace", "/pathPart", "x"), bad_request("Root resource cannot update its pathPart.")),
    ]:
        assert error_of(apigateway.update_resource, restApiId=api["id"], resourceId=resource, **patches(patch)) == expected
    greedy = patches(("replace", "/pathPart", "{all+}"))
    assert error_of(apigateway.update_resource, restApiId=api["id"], resourceId=top, **greedy)[0] == 400
    assert paths(apigateway, api) == ["/", "/a", "/a/b", "/a/b/a"]
