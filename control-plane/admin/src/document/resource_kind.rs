//! The nouns of the model as Rust types: how a document, its kind, its table and its key belong together.

use std::any::Any;

use prost::Message;
use serde::{Serialize, de::DeserializeOwned};
use sluice_model::{alarm, credential, iam, level::Leveled};
use sluice_proto::{
    model::{
        Account, Alarm, ApiKey, Authorizer, Credential, Deployment, Document, Function, GatewayResponse, IamAccessKey,
        IamPolicy, IamRole, IamUser, Kind, Method, Model, Ref, RequestValidator, Resource, RestApi, Stage, UsagePlan,
        UsagePlanKey, VpcLink, document,
    },
    raft::{RowRef, Table},
};

/// A document of the model.
pub(crate) trait Noun:
    Leveled + Message + std::fmt::Debug + Default + Clone + PartialEq + Serialize + DeserializeOwned + 'static
{
    const KIND: Kind;
    const TABLE: Table;
    /// Name of the message in the schema.
    const MESSAGE: &'static str;
    /// Key parts, as `Ref.ids` has them.
    fn key(&self) -> Vec<String>;
    /// What the name index holds; empty for nouns without names.
    fn name(&self) -> &str;
    /// Wraps it as the envelope has it.
    fn into_document(self) -> Document;
}

macro_rules! noun {
    ($noun:ident, $kind:ident, $table:ident, $variant:ident, [$($key:ident),+], $name:expr) => {
        impl Noun for $noun {
            const KIND: Kind = Kind::$kind;
            const TABLE: Table = Table::$table;
            const MESSAGE: &'static str = stringify!($noun);
            fn key(&self) -> Vec<String> {
                vec![$(self.$key.clone()),+]
            }
            fn name(&self) -> &str {
                let name: fn(&Self) -> &str = $name;
                name(self)
            }
            fn into_document(self) -> Document {
                Document { kind: Some(document::Kind::$variant(self)) }
            }
        }
    };
}

noun!(RestApi, RestApi, RestApi, RestApi, [id], |noun| &noun.name);
noun!(Resource, Resource, Resource, Resource, [api_id, id], |_| "");
noun!(Method, Method, Method, Method, [api_id, resource_id, http_method], |_| "");
noun!(Model, Model, Model, Model, [api_id, name], |noun| &noun.name);
noun!(RequestValidator, RequestValidator, RequestValidator, RequestValidator, [api_id, id], |noun| &noun.name);
noun!(Authorizer, Authorizer, Authorizer, Authorizer, [api_id, id], |noun| &noun.name);
noun!(GatewayResponse, GatewayResponse, GatewayResponse, GatewayResponse, [api_id, response_type], |_| "");
noun!(Deployment, Deployment, Deployment, Deployment, [api_id, id], |_| "");
noun!(Stage, Stage, Stage, Stage, [api_id, stage_name], |noun| &noun.stage_name);
noun!(ApiKey, ApiKey, ApiKey, ApiKey, [id], |noun| &noun.name);
noun!(UsagePlan, UsagePlan, Plan, UsagePlan, [id], |noun| &noun.name);
noun!(UsagePlanKey, UsagePlanKey, PlanKey, UsagePlanKey, [plan_id, key_id], |_| "");
noun!(Account, Account, Account, Account, [id], |_| "");
noun!(VpcLink, VpcLink, VpcLink, VpcLink, [id], |noun| &noun.name);
noun!(Function, Function, Function, Function, [function_name], |noun| &noun.function_name);
noun!(Credential, Credential, Credential, Credential, [name], |noun| &noun.name);
noun!(IamPolicy, IamPolicy, IamPolicy, IamPolicy, [policy_name], |noun| &noun.policy_name);
noun!(IamUser, IamUser, IamUser, IamUser, [user_name], |noun| &noun.user_name);
noun!(IamAccessKey, IamAccessKey, IamAccessKey, IamAccessKey, [access_key_id], |noun| &noun.access_key_id);
noun!(IamRole, IamRole, IamRole, IamRole, [role_name], |noun| &noun.role_name);
noun!(Alarm, Alarm, Alarm, Alarm, [alarm_name], |noun| &noun.alarm_name);

/// A kind's place in the tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) table: Table,
    /// Parts of the whole key.
    pub(crate) key_len: usize,
    /// Parts of the key that a list is asked under: `[api]`, `[plan]` or nothing.
    pub(crate) parent_len: usize,
    pub(crate) word: &'static str,
}

impl Place {
    /// Where documents of `kind` stand; none for an unknown kind.
    pub(crate) fn of(kind: Kind) -> Option<Self> {
        let place = |table, key_len, parent_len, word| Some(Self { table, key_len, parent_len, word });
        match kind {
            Kind::Unspecified => None,
            Kind::RestApi => place(Table::RestApi, 1, 0, "api"),
            Kind::Resource => place(Table::Resource, 2, 1, "resource"),
            Kind::Method => place(Table::Method, 3, 1, "method"),
            Kind::Model => place(Table::Model, 2, 1, "model"),
            Kind::RequestValidator => place(Table::RequestValidator, 2, 1, "request validator"),
            Kind::Authorizer => place(Table::Authorizer, 2, 1, "authorizer"),
            Kind::GatewayResponse => place(Table::GatewayResponse, 2, 1, "gateway response"),
            Kind::Deployment => place(Table::Deployment, 2, 1, "deployment"),
            Kind::Stage => place(Table::Stage, 2, 1, "stage"),
            Kind::ApiKey => place(Table::ApiKey, 1, 0, "api key"),
            Kind::UsagePlan => place(Table::Plan, 1, 0, "usage plan"),
            Kind::UsagePlanKey => place(Table::PlanKey, 2, 1, "key of a usage plan"),
            Kind::Account => place(Table::Account, 1, 0, "account"),
            Kind::VpcLink => place(Table::VpcLink, 1, 0, "VPC link"),
            Kind::Function => place(Table::Function, 1, 0, "function"),
            Kind::Credential => place(Table::Credential, 1, 0, "credential"),
            Kind::IamPolicy => place(Table::IamPolicy, 1, 0, "policy"),
            Kind::IamUser => place(Table::IamUser, 1, 0, "user"),
            Kind::IamAccessKey => place(Table::IamAccessKey, 1, 0, "access key"),
            Kind::IamRole => place(Table::IamRole, 1, 0, "role"),
            Kind::Alarm => place(Table::Alarm, 1, 0, "alarm"),
        }
    }
}

/// The kind of an enveloped document.
pub(crate) fn kind_of(document: &document::Kind) -> Kind {
    match document {
        document::Kind::RestApi(_) => Kind::RestApi,
        document::Kind::Resource(_) => Kind::Resource,
        document::Kind::Method(_) => Kind::Method,
        document::Kind::Model(_) => Kind::Model,
        document::Kind::RequestValidator(_) => Kind::RequestValidator,
        document::Kind::Authorizer(_) => Kind::Authorizer,
        document::Kind::GatewayResponse(_) => Kind::GatewayResponse,
        document::Kind::Deployment(_) => Kind::Deployment,
        document::Kind::Stage(_) => Kind::Stage,
        document::Kind::ApiKey(_) => Kind::ApiKey,
        document::Kind::UsagePlan(_) => Kind::UsagePlan,
        document::Kind::UsagePlanKey(_) => Kind::UsagePlanKey,
        document::Kind::Account(_) => Kind::Account,
        document::Kind::VpcLink(_) => Kind::VpcLink,
        document::Kind::Function(_) => Kind::Function,
        document::Kind::Credential(_) => Kind::Credential,
        document::Kind::IamPolicy(_) => Kind::IamPolicy,
        document::Kind::IamUser(_) => Kind::IamUser,
        document::Kind::IamAccessKey(_) => Kind::IamAccessKey,
        document::Kind::IamRole(_) => Kind::IamRole,
        document::Kind::Alarm(_) => Kind::Alarm,
    }
}

/// The row of an enveloped document, and its name.
pub(crate) fn named_row(document: &document::Kind) -> (RowRef, &str) {
    fn of<N: Noun>(noun: &N) -> (RowRef, &str) {
        (row_of(noun), noun.name())
    }
    match document {
        document::Kind::RestApi(document) => of(document),
        document::Kind::Resource(document) => of(document),
        document::Kind::Method(document) => of(document),
        document::Kind::Model(document) => of(document),
        document::Kind::RequestValidator(document) => of(document),
        document::Kind::Authorizer(document) => of(document),
        document::Kind::GatewayResponse(document) => of(document),
        document::Kind::Deployment(document) => of(document),
        document::Kind::Stage(document) => of(document),
        document::Kind::ApiKey(document) => of(document),
        document::Kind::UsagePlan(document) => of(document),
        document::Kind::UsagePlanKey(document) => of(document),
        document::Kind::Account(document) => of(document),
        document::Kind::VpcLink(document) => of(document),
        document::Kind::Function(document) => of(document),
        document::Kind::Credential(document) => of(document),
        document::Kind::IamPolicy(document) => of(document),
        document::Kind::IamUser(document) => of(document),
        document::Kind::IamAccessKey(document) => of(document),
        document::Kind::IamRole(document) => of(document),
        document::Kind::Alarm(document) => of(document),
    }
}

/// The feature level that an enveloped document says it needs; 0 when it says nothing.
pub(crate) fn level_of(document: &document::Kind) -> u32 {
    match document {
        document::Kind::RestApi(document) => document.level,
        document::Kind::Resource(document) => document.level,
        document::Kind::Method(document) => document.level,
        document::Kind::Model(document) => document.level,
        document::Kind::RequestValidator(document) => document.level,
        document::Kind::Authorizer(document) => document.level,
        document::Kind::GatewayResponse(document) => document.level,
        document::Kind::Deployment(document) => document.level,
        document::Kind::Stage(document) => document.level,
        document::Kind::ApiKey(document) => document.level,
        document::Kind::UsagePlan(document) => document.level,
        document::Kind::UsagePlanKey(document) => document.level,
        document::Kind::Account(document) => document.level,
        document::Kind::VpcLink(document) => document.level,
        document::Kind::Function(document) => document.level,
        document::Kind::Credential(document) => document.level,
        document::Kind::IamPolicy(document) => document.level,
        document::Kind::IamUser(document) => document.level,
        document::Kind::IamAccessKey(document) => document.level,
        document::Kind::IamRole(document) => document.level,
        document::Kind::Alarm(document) => document.level,
    }
}

/// The bytes of a document in its row. Only API keys whose value is sealed anew are written elsewhere: by a rotation, and by a
/// restore.
///
/// INVARIANT: no row shows a credential. Whoever plans a method, a credential, an access key or an alarm has sealed what it holds.
pub(crate) fn bytes_of<N: Noun>(document: &N) -> Vec<u8> {
    let document_as_any = document as &dyn Any;
    let method = document_as_any.downcast_ref::<Method>();
    assert!(!method.is_some_and(credential::is_readable), "the credentials of a method are sealed when it is planned");
    let access_key = document_as_any.downcast_ref::<Credential>();
    assert!(!access_key.is_some_and(credential::has_readable_secret), "a credential is sealed when it is planned");
    let access_key = document_as_any.downcast_ref::<IamAccessKey>();
    assert!(!access_key.is_some_and(iam::has_readable_secret), "an access key is sealed when it is planned");
    let watched = document_as_any.downcast_ref::<Alarm>();
    assert!(!watched.is_some_and(alarm::has_readable_secret), "the secret of an alarm is sealed when it is planned");
    document.encode_to_vec()
}

/// The row of a document.
pub(crate) fn row_of<N: Noun>(noun: &N) -> RowRef {
    row(N::TABLE, noun.key())
}

/// A row by its table and key.
pub(crate) fn row(table: Table, key: Vec<String>) -> RowRef {
    RowRef { table: table.into(), key }
}

/// The name of a document towards callers.
pub(crate) fn ref_of<N: Noun>(noun: &N) -> Ref {
    Ref { kind: N::KIND.into(), ids: noun.key() }
}
