//! `holdfast.admin.v1.Admin`. The gate admits only staff with the permission of a method.

use proto::admin::admin_server::Admin;
use proto::admin::*;
use services::Operator;
use services::admission::StreamPermit;
use services::error::{Result, ServiceError};
use services::methods::Method;
use store::SnapshotSource;
use store::rows::Switch;
use tonic::{Request, Response};
use types::{GroupId, Secret};

use super::deadline::Deadline;
use super::forward::{EXPORT, JOURNAL};
use super::stream::{self, Ended, Frames, Sender};
use super::{Handlers, Reply, from_gate, reply};

/// How long a request waits for a drain. The answer that it goes on must arrive before the caller's deadline.
fn drain_time(request: &Request<NodeRequest>) -> Result<std::time::Duration, tonic::Status> {
    let deadline: Deadline = from_gate(request)?;
    Ok(deadline.left() * 9 / 10)
}

#[tonic::async_trait]
impl Admin for Handlers {
    async fn bootstrap(&self, request: Request<BootstrapRequest>) -> Reply<BootstrapReply> {
        reply(self.admin.bootstrap(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn join(&self, request: Request<JoinRequest>) -> Reply<JoinReply> {
        reply(self.admin.join(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn remove(&self, request: Request<NodeRequest>) -> Reply<Done> {
        done(
            self.admin
                .remove(&from_gate(&request)?, request.get_ref(), drain_time(&request)?)
                .await,
        )
    }

    async fn drain(&self, request: Request<NodeRequest>) -> Reply<Done> {
        done(
            self.admin.drain(&from_gate(&request)?, request.get_ref(), drain_time(&request)?).await,
        )
    }

    async fn transfer(&self, request: Request<TransferRequest>) -> Reply<Done> {
        let TransferRequest { group, to } = request.into_inner();

        done(self.admin.transfer(GroupId(group), &to).await)
    }

    async fn unlock(&self, request: Request<UnlockRequest>) -> Reply<Done> {
        let operator = from_gate(&request)?;
        let passphrase = Secret::new(request.into_inner().passphrase);
        done(self.admin.unlock(&operator, passphrase).await)
    }

    async fn status(&self, request: Request<StatusRequest>) -> Reply<StatusReply> {
        Ok(Response::new(self.admin.status(request.get_ref().local).await))
    }

    async fn nodes(&self, _: Request<NodesRequest>) -> Reply<NodesReply> {
        Ok(Response::new(NodesReply { nodes: self.admin.report(false).await.nodes() }))
    }

    async fn groups(&self, request: Request<GroupsRequest>) -> Reply<GroupsReply> {
        let groups = self.admin.report(request.get_ref().local).await.groups();
        Ok(Response::new(GroupsReply { groups }))
    }

    async fn slots(&self, _: Request<SlotsRequest>) -> Reply<SlotsReply> {
        reply(self.admin.slots().await)
    }

    async fn move_slot(&self, request: Request<MoveSlotRequest>) -> Reply<MoveSlotReply> {
        reply(self.admin.move_slot(&from_gate(&request)?, *request.get_ref()).await)
    }

    async fn resize_groups(&self, request: Request<ResizeGroupsRequest>) -> Reply<Done> {
        done(self.admin.resize_groups(request.get_ref().wallet_groups).await)
    }

    async fn hold_slots(&self, request: Request<HoldSlotsRequest>) -> Reply<Moves> {
        let holds = !request.get_ref().release;
        reply(self.admin.hold_slots(&from_gate(&request)?, holds).await)
    }

    async fn pause_background(&self, request: Request<PauseBackgroundRequest>) -> Reply<Done> {
        let PauseBackgroundRequest { resume, request_id } = request.get_ref();
        done(self.admin.switch(&from_gate(&request)?, request_id, Switch::Pause, !resume).await)
    }

    async fn hold_format_level(&self, request: Request<HoldFormatLevelRequest>) -> Reply<Done> {
        let HoldFormatLevelRequest { release, request_id } = request.get_ref();
        done(
            self.admin.switch(&from_gate(&request)?, request_id, Switch::HoldLevel, !release).await,
        )
    }

    type ExportStream = Frames<ExportFrame>;

    async fn export(&self, request: Request<ExportRequest>) -> Reply<Self::ExportStream> {
        let group = GroupId(request.get_ref().group);
        let operator: Operator = from_gate(&request)?;
        let method: Method = from_gate(&request)?;
        let response: Response<Self::ExportStream> = match self.cx.route(group).await? {
            Some(to) => self.relay(to, EXPORT, &request, |_, _| {}).await?,
            None => self.export_here(group, from_gate(&request)?).await?,
        };
        let this = self.clone();
        let guard = async move { this.auth.guard(&operator, &method).await };
        Ok(response.map(|frames| frames.until(guard)))
    }

    async fn journal(&self, request: Request<JournalRequest>) -> Reply<JournalReply> {
        let local = self.admin.journal(*request.get_ref()).await;
        let (journal, _) = self.or_forward(JOURNAL, &request, local).await?;
        Ok(Response::new(journal))
    }

    async fn restore(&self, request: Request<RestoreRequest>) -> Reply<RestoreReply> {
        reply(self.admin.restore(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn note_backup(&self, request: Request<NoteBackupRequest>) -> Reply<Done> {
        done(self.admin.note_backup(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn note_journal(&self, request: Request<NoteJournalRequest>) -> Reply<Done> {
        done(self.admin.note_journal(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn open_keys(&self, request: Request<OpenKeysRequest>) -> Reply<OpenKeysReply> {
        reply(self.admin.open_keys(request.get_ref()).await)
    }

    async fn extract_wallet(
        &self,
        request: Request<ExtractWalletRequest>,
    ) -> Reply<ExtractWalletReply> {
        reply(self.admin.extract_wallet(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn schedule_backups(&self, request: Request<ScheduleBackupsRequest>) -> Reply<Done> {
        done(self.admin.schedule_backups(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn recover(&self, request: Request<RecoverRequest>) -> Reply<RecoverReply> {
        let method: Method = from_gate(&request)?;
        reply(self.admin.force_quorum(&from_gate(&request)?, &method, request.get_ref()).await)
    }

    async fn identity(&self, request: Request<IdentityRequest>) -> Reply<Subject> {
        reply(from_gate(&request).map(Operator::into_subject))
    }

    async fn roles(&self, _: Request<RolesRequest>) -> Reply<RolesReply> {
        reply(self.admin.roles().await)
    }

    async fn grant_role(&self, request: Request<RoleRequest>) -> Reply<Subject> {
        reply(self.admin.change_role(&from_gate(&request)?, request.into_inner(), true).await)
    }

    async fn revoke_role(&self, request: Request<RoleRequest>) -> Reply<Subject> {
        reply(self.admin.change_role(&from_gate(&request)?, request.into_inner(), false).await)
    }

    async fn bar(&self, request: Request<BarRequest>) -> Reply<BarReply> {
        reply(self.admin.change_bars(&from_gate(&request)?, request.into_inner(), true).await)
    }

    async fn unbar(&self, request: Request<BarRequest>) -> Reply<BarReply> {
        reply(self.admin.change_bars(&from_gate(&request)?, request.into_inner(), false).await)
    }

    async fn bars(&self, _: Request<BarsRequest>) -> Reply<BarsReply> {
        reply(self.admin.bars().await)
    }

    async fn limits(&self, _: Request<LimitsRequest>) -> Reply<WalletLimits> {
        reply(self.admin.limits().await)
    }

    async fn set_limits(&self, request: Request<SetLimitsRequest>) -> Reply<WalletLimits> {
        reply(self.admin.set_limits(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn invite(&self, request: Request<InviteRequest>) -> Reply<InviteReply> {
        let invitation = self.invitations.invite(request.get_ref().valid_s).await?;
        Ok(Response::new(InviteReply { token: invitation.token, expires_s: invitation.expires }))
    }

    async fn check_wallet(&self, request: Request<WalletRequest>) -> Reply<WalletFacts> {
        reply(self.admin.inspect_wallet(&from_gate(&request)?, request.get_ref(), false).await)
    }

    async fn inspect_wallet(&self, request: Request<WalletRequest>) -> Reply<WalletFacts> {
        reply(self.admin.inspect_wallet(&from_gate(&request)?, request.get_ref(), true).await)
    }

    async fn erase_wallet(&self, request: Request<WalletRequest>) -> Reply<WalletFacts> {
        reply(self.admin.erase_wallet(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn unlock_share(&self, request: Request<UnlockShareRequest>) -> Reply<UnlockShareReply> {
        let operator = from_gate(&request)?;
        let share = Secret::new(request.into_inner().share);
        let missing = self.admin.unlock_share(&operator, share).await?;
        Ok(Response::new(UnlockShareReply { missing }))
    }

    async fn keys(&self, _: Request<KeysRequest>) -> Reply<KeysReply> {
        reply(self.admin.keys().await)
    }

    async fn rotate_keys(&self, request: Request<EpochRequest>) -> Reply<KeysReply> {
        reply(self.admin.rotate_keys(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn destroy_epoch(&self, request: Request<EpochRequest>) -> Reply<KeysReply> {
        reply(self.admin.destroy_epoch(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn drill_keys(&self, request: Request<DrillRequest>) -> Reply<DrillReply> {
        reply(self.admin.drill(request.get_ref().keys).await)
    }
}

impl Handlers {
    pub(super) async fn export_here(
        &self,
        group: GroupId,
        deadline: Deadline,
    ) -> Reply<Frames<ExportFrame>> {
        let (source, permit) = self.admin.export(group).await?;
        // Without a time limit while the client reads: a large group can take more than an hour.
        let until = deadline.of_endless_stream();
        Ok(stream::spawn(
            self.limits.stall_max,
            until,
            StreamPermit::new(permit),
            |sender| async move { send(&sender, source).await },
        ))
    }
}

/// Sends a group's state frame by frame. Reads may block on the disk.
async fn send(sender: &Sender<ExportFrame>, mut source: SnapshotSource) -> Result<(), Ended> {
    loop {
        let read = tokio::task::spawn_blocking(move || (source.next_frame(), source)).await;
        let (frame, rest) =
            read.map_err(|error| ServiceError::broken("read a group's state", &error))?;
        source = rest;
        match frame.map_err(ServiceError::from)? {
            Some(frame) => sender.send(ExportFrame { frame }, None).await?,
            None => return Ok(()),
        }
    }
}

fn done(result: Result<()>) -> Reply<Done> {
    reply(result.map(|()| Done {}))
}
