//! The `team` commands that list, move and share objects.

use clap::{
    Args,
    builder::{NonEmptyStringValueParser, PossibleValuesParser},
};
use serde_json::{Value, json};
use sluice_model::{
    owner::Owner,
    team::{kinds, table_of_kind},
};
use sluice_proto::admin::{
    AssignObjectsRequest, ListTeamObjectsRequest, ShareObjectsRequest, TeamObject, TeamObjectRef, TeamObjectsReply,
};
use sluice_rpc::admin::teams_client::TeamsClient;

use crate::{
    args::Page,
    client::{resource_kind::pages, session::Session},
    error::{CliError, diagnostic_json},
    output::{
        ChangeSummary, Format,
        plural::counted,
        table::{Column, column},
    },
};

const COLUMNS: [Column; 5] = [
    column("KIND", "kind"),
    column("ID", "id"),
    column("NAME", "name"),
    column("TEAM", "team"),
    column("SHARED WITH", "sharedWith"),
];

#[derive(Debug, Args)]
pub(crate) struct Assignment {
    /// Name of the new owner, or none to remove the objects from their team
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    team: String,
    /// Kind and name or ID of each object, such as api/orders
    #[arg(required = true, value_parser = parse_object, value_name = "KIND/NAME")]
    objects: Vec<TeamObjectRef>,
    /// Also move the objects of the same owner that use, or are used by, these objects
    #[arg(long)]
    with_related: bool,
    /// Move the objects even if that ends their uses of other objects, or the reverse; detaches them from plans and domains, and leaves
    /// the pending events of functions unable to run
    #[arg(long)]
    force: bool,
    /// List the objects that would move, and change nothing
    #[arg(long)]
    dry_run: bool,
}

impl Assignment {
    pub(super) async fn run(self, session: &Session) -> Result<(), CliError> {
        let Self { team, objects, with_related, force, dry_run } = self;
        let (target, team) =
            if team == "none" { ("to no team".to_owned(), String::new()) } else { (format!("to team {team}"), team) };
        let message =
            AssignObjectsRequest { request_id: session.requests.next(), team, objects, with_related, force, dry_run };
        let reply = session
            .client
            .call(session.timeout, message, async |channel, request| TeamsClient::new(channel).assign(request).await)
            .await?;
        if !dry_run {
            session.report_stale_nodes(reply.revision.as_ref()).await;
        }
        print_change(session, if dry_run { "would assign" } else { "assigned" }, &target, reply);
        Ok(())
    }
}

#[derive(Debug, Args)]
pub(crate) struct ShareArgs {
    /// Name of the team that uses the objects, or none for the platform
    team: String,
    /// Kind and name or ID of each object, such as certificate/wildcard
    #[arg(required = true, value_parser = parse_object, value_name = "KIND/NAME")]
    objects: Vec<TeamObjectRef>,
}

impl ShareArgs {
    pub(super) async fn share(self, session: &Session) -> Result<(), CliError> {
        let change = ShareObjectsRequest { add_teams: vec![self.team.clone()], ..Default::default() };
        self.send(session, "shared", change).await
    }

    pub(super) async fn unshare(self, session: &Session, force: bool) -> Result<(), CliError> {
        let change = ShareObjectsRequest { remove_teams: vec![self.team.clone()], force, ..Default::default() };
        self.send(session, "stopped sharing", change).await
    }

    async fn send(self, session: &Session, verb: &str, change: ShareObjectsRequest) -> Result<(), CliError> {
        let message = ShareObjectsRequest { request_id: session.requests.next(), objects: self.objects, ..change };
        let reply = session
            .client
            .call(session.timeout, message, async |channel, request| TeamsClient::new(channel).share(request).await)
            .await?;
        session.report_stale_nodes(reply.revision.as_ref()).await;
        print_change(session, verb, &format!("with {}", Owner::from_name(&self.team)), reply);
        Ok(())
    }
}

#[derive(Debug, Args)]
pub(crate) struct ObjectQuery {
    /// Show only the objects that this team owns or may use [default: all that you can see]
    team: Option<String>,
    /// Show only objects of this kind
    #[arg(long, value_parser = PossibleValuesParser::new(kind_names()))]
    kind: Option<String>,
    #[command(flatten)]
    page: Page,
}

impl ObjectQuery {
    pub(super) async fn run(self, session: &Session) -> Result<(), CliError> {
        if self.page.freshness.stale {
            return Err(CliError::usage("`team objects` does not support --stale"));
        }
        pages(session, &COLUMNS, &self.page, async |page_size, page_token| {
            let team = self.team.clone().unwrap_or_default();
            let kind = self.kind.clone().unwrap_or_default();
            let message = ListTeamObjectsRequest { team, kind, page_size, page_token };
            let reply = session
                .client
                .read(session.timeout, message, async |channel, request| {
                    TeamsClient::new(channel).list_objects(request).await
                })
                .await?;
            Ok((reply.objects.iter().map(object_json).collect(), reply.next_page_token))
        })
        .await
    }
}

fn kind_names() -> Vec<&'static str> {
    kinds().map(|(_, name)| name).collect()
}

fn parse_object(text: &str) -> Result<TeamObjectRef, String> {
    match text.split_once('/') {
        Some((kind, id)) if table_of_kind(kind).is_some() && !id.is_empty() => {
            Ok(TeamObjectRef { kind: kind.to_owned(), id: id.to_owned() })
        }
        _ => Err(format!("expected KIND/NAME, such as api/orders; the kinds are {}", kind_names().join(", "))),
    }
}

fn print_change(session: &Session, verb: &str, target: &str, reply: TeamObjectsReply) {
    session.output.warnings(&reply.diagnostics);
    let items: Vec<_> = reply.objects.iter().map(object_json).collect();
    if session.output.format() == Format::Table && !items.is_empty() {
        session.show_list(&COLUMNS, &items, None);
    }
    let diagnostics: Vec<_> = reply.diagnostics.iter().map(diagnostic_json).collect();
    let what = format!("{} {target}", counted(usize::try_from(reply.count).unwrap_or(usize::MAX), "object"));
    let document = json!({"items": items, "count": reply.count, "diagnostics": diagnostics});
    session.output.changed(ChangeSummary { verb, what, document, revision: reply.revision });
}

fn object_json(object: &TeamObject) -> Value {
    let TeamObject { kind, id, name, team, shared_with, .. } = object;
    let team = Some(team).filter(|team| !team.is_empty());
    json!({"kind": kind, "id": id, "name": name, "team": team, "sharedWith": shared_with})
}
