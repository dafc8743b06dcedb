//! Accesses the metadata (stamp) that every command has: its actor, time and request ID.

use sluice_proto::raft::{Command, Stamp, command::Kind};

/// Returns a mutable reference to a command's metadata: its actor, time and request ID.
pub fn stamp_mut(command: &mut Command) -> Option<&mut Stamp> {
    match command.kind.as_mut()? {
        Kind::Change(command) => command.stamp.as_mut(),
        Kind::UploadContent(command) => command.stamp.as_mut(),
        Kind::RaiseLevel(command) => command.stamp.as_mut(),
        Kind::ResetTime(command) => command.stamp.as_mut(),
        Kind::Trim(command) => command.stamp.as_mut(),
        Kind::FoundCluster(command) => command.stamp.as_mut(),
        Kind::PutNode(command) => command.stamp.as_mut(),
        Kind::PutJoinToken(command) => command.stamp.as_mut(),
        Kind::DeleteJoinToken(command) => command.stamp.as_mut(),
        Kind::UseJoinToken(command) => command.stamp.as_mut(),
        Kind::RenewCertificate(command) => command.stamp.as_mut(),
        Kind::RotateKey(command) => command.stamp.as_mut(),
        Kind::UpdateKeys(command) => command.stamp.as_mut(),
        Kind::Reseal(command) => command.stamp.as_mut(),
        Kind::CreateOperator(command) => command.stamp.as_mut(),
        Kind::ChangeOperator(command) => command.stamp.as_mut(),
        Kind::DeleteOperator(command) => command.stamp.as_mut(),
        Kind::RecordCalls(command) => command.stamp.as_mut(),
        Kind::StageRestore(command) => command.stamp.as_mut(),
        Kind::Restore(command) => command.stamp.as_mut(),
        Kind::DropRestore(command) => command.stamp.as_mut(),
        Kind::RemoveNode(command) => command.stamp.as_mut(),
        Kind::RecordPresence(command) => command.stamp.as_mut(),
        Kind::HoldNode(command) => command.stamp.as_mut(),
        Kind::Probe(command) => command.stamp.as_mut(),
        Kind::SettleUsage(command) => command.stamp.as_mut(),
        Kind::GrantUsage(command) => command.stamp.as_mut(),
        Kind::EraseCaller(command) => command.stamp.as_mut(),
    }
}

/// Returns a command's metadata.
pub(crate) fn stamp_ref(command: &Command) -> Option<&Stamp> {
    match command.kind.as_ref()? {
        Kind::Change(command) => command.stamp.as_ref(),
        Kind::UploadContent(command) => command.stamp.as_ref(),
        Kind::RaiseLevel(command) => command.stamp.as_ref(),
        Kind::ResetTime(command) => command.stamp.as_ref(),
        Kind::Trim(command) => command.stamp.as_ref(),
        Kind::FoundCluster(command) => command.stamp.as_ref(),
        Kind::PutNode(command) => command.stamp.as_ref(),
        Kind::PutJoinToken(command) => command.stamp.as_ref(),
        Kind::DeleteJoinToken(command) => command.stamp.as_ref(),
        Kind::UseJoinToken(command) => command.stamp.as_ref(),
        Kind::RenewCertificate(command) => command.stamp.as_ref(),
        Kind::RotateKey(command) => command.stamp.as_ref(),
        Kind::UpdateKeys(command) => command.stamp.as_ref(),
        Kind::Reseal(command) => command.stamp.as_ref(),
        Kind::CreateOperator(command) => command.stamp.as_ref(),
        Kind::ChangeOperator(command) => command.stamp.as_ref(),
        Kind::DeleteOperator(command) => command.stamp.as_ref(),
        Kind::RecordCalls(command) => command.stamp.as_ref(),
        Kind::StageRestore(command) => command.stamp.as_ref(),
        Kind::Restore(command) => command.stamp.as_ref(),
        Kind::DropRestore(command) => command.stamp.as_ref(),
        Kind::RemoveNode(command) => command.stamp.as_ref(),
        Kind::RecordPresence(command) => command.stamp.as_ref(),
        Kind::HoldNode(command) => command.stamp.as_ref(),
        Kind::Probe(command) => command.stamp.as_ref(),
        Kind::SettleUsage(command) => command.stamp.as_ref(),
        Kind::GrantUsage(command) => command.stamp.as_ref(),
        Kind::EraseCaller(command) => command.stamp.as_ref(),
    }
}
