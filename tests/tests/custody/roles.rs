//! Roles, step-up authentication, and the second person.

use crate::custody::provider::{Provider, admin_as, call, code, complete};
use crate::custody::{admin, assert_refused, two_operators};
use client::Record;
use services::methods::{METHODS, Method};
use services::{Audit, Role, SecondPerson};
use std::{collections::BTreeSet, fs};
use tests::{ClusterPlan, TestCluster, tools::repository, until};

fn staff_methods() -> impl Iterator<Item = (&'static str, &'static Method)> {
    METHODS
        .iter()
        .filter(|method| method.rule.is_some())
        .map(|method| (method.name().trim_start_matches("Admin/"), method))
}

#[test]
fn the_page_of_roles_is_generated_from_the_table() {
    const MARK: &str = "<!-- generated from the table of methods -->\n";
    let mut table = "\n| method | permission | roles | several factors | second person | audit leaf |\n|---|---|---|---|---|---|\n".to_owned();
    for (name, method) in staff_methods().chain([("GET /audit/", &Method::READ_LOG)]) {
        let rule = method.rule.unwrap();
        let roles = Vec::from_iter(
            Role::ALL.iter().filter(|role| role.has(rule.permission)).map(|role| role.name()),
        )
        .join(", ");
        let second = match rule.second_person {
            SecondPerson::Never => "no",
            SecondPerson::WithToken => "with a login",
            SecondPerson::IfShorter => "for a shorter retention",
            SecondPerson::Always | SecondPerson::ByMethod => "yes",
        };
        let leaf = match rule.audit {
            Audit::Never => "no",
            Audit::Before => "before it runs",
            Audit::Batched => "one a minute",
            Audit::Later => "once group 0 has a majority",
        };
        table += &format!(
            "| `{name}` | {} | {roles} | {} | {second} | {leaf} |\n",
            rule.permission.name(),
            if method.is_sensitive() { "yes" } else { "no" }
        );
    }
    let file = repository("docs/operating/access.md");
    let page = fs::read_to_string(&file).unwrap();
    let expected = format!("{}{MARK}{table}", page.split_once(MARK).unwrap().0);
    if std::env::var_os("HOLDFAST_BLESS").is_some() {
        fs::write(&file, &expected).unwrap();
    }
    assert_eq!(fs::read_to_string(file).unwrap(), expected, "run with HOLDFAST_BLESS=1");
}

#[tokio::test(flavor = "multi_thread")]
async fn two_certificates_change_a_limit() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    two_operators(&cluster, "limits --bytes 1048576").await.succeeded();
    phone.put(Record::new("opaque", "large", vec![1; 2_000_000])).unwrap();
    assert_refused(phone.push().await, "quota_full");
    two_operators(&cluster, "limits --bytes 3000000").await.succeeded();
    phone.push().await.unwrap();
}

mod system {
    use super::*;

    /// Attack 77. The expected methods are written out, so that a change of the table shows here.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn every_role_reaches_exactly_its_methods() {
        let plan = ClusterPlan::of(1).setting("limits.refusals_per_second", 10_000);
        let Some((provider, cluster)) = Provider::start(plan).await else { return };
        let observe = "Identity Status Nodes Groups Slots Limits Keys";
        let operate = "Roles Invite Bootstrap Join Remove Drain Transfer Recover MoveSlot ResizeGroups SetLimits HoldSlots Export Journal Restore \
                       PauseBackground HoldFormatLevel NoteBackup NoteJournal OpenKeys ExtractWallet ScheduleBackups Unlock UnlockShare RotateKeys DestroyEpoch DrillKeys GrantRole RevokeRole Bar Unbar Bars";
        let ada = provider.staff("ada", true).await;
        let reached = async || {
            let mut reached = BTreeSet::new();
            for (name, method) in staff_methods() {
                let code = code(&call(&cluster, method.path, &ada).await);
                assert!(
                    !["token", "proof", "nonce", "step_up", "operator", "busy"].contains(&&*code),
                    "{name}: {code}"
                );
                reached.extend((code != "forbidden").then_some(name));
            }
            reached
        };
        for (role, methods) in [
            ("auditor", format!("{observe} Roles Bars")),
            ("issuer", "Identity Invite CheckWallet".into()),
            ("support", "Identity Invite CheckWallet InspectWallet EraseWallet".into()),
            ("backend", format!("{observe} Invite")),
            ("operator", format!("{observe} {operate}")),
        ] {
            admin(&cluster, &format!("roles grant ada {role}")).await.succeeded();
            assert_eq!(admin(&cluster, "roles").await.succeeded()["subjects"][0]["roles"][0], role);
            assert_eq!(reached().await, methods.split_whitespace().collect(), "{role}");
            admin(&cluster, &format!("roles revoke ada {role}")).await.succeeded();
        }
        assert_eq!(reached().await, ["Identity"].into());
        let wallet = cluster.create_wallet("phone").await.0.id();
        admin(&cluster, &format!("wallet inspect {wallet} --reason curious"))
            .await
            .failed(1, "needs the permission support");
    }

    /// Attacks 76, 77 and 90.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn sensitive_actions_need_several_factors_and_destructive_ones_two_people() {
        let Some((_provider, cluster)) = Provider::start(ClusterPlan::of(3)).await else { return };
        let (mut phone, _) = cluster.create_wallet("phone").await;
        for (person, role) in
            [("ada", "operator"), ("ada", "support"), ("bob", "operator"), ("bob", "support")]
        {
            admin(&cluster, &format!("roles grant {person} {role}")).await.succeeded();
        }
        complete(&cluster, "admin login --browser", "ada").await.succeeded();
        admin_as(&cluster, "ada", "status").await.succeeded();
        admin_as(&cluster, "ada", "keys rotate").await.failed(1, "log in again with --mfa");
        for person in ["ada", "bob"] {
            complete(&cluster, "admin login --browser --mfa", person).await.succeeded();
        }
        admin_as(&cluster, "ada", "keys rotate").await.succeeded();
        crate::custody::await_epochs(&cluster, &["unused", "current"]).await;

        let erase = format!("wallet erase {} --reason ticket-7", phone.id());
        for action in [
            "roles grant ada auditor",
            "limits --records 50",
            "keys destroy 1",
            &erase,
            "remove n3",
        ] {
            for _ in 0..2 {
                admin_as(&cluster, "ada", action).await.failed(1, "a second person");
            }
            // One person may hold a certificate and an account.
            if action.starts_with("limits") {
                admin(&cluster, action).await.failed(1, "a second person");
                admin_as(&cluster, "bob", "limits --records 51").await.failed(1, "a second person");
            }
            if action == erase {
                phone.pull().await.unwrap();
            }
            admin_as(&cluster, "bob", action).await.succeeded();
            if action == erase {
                assert_refused(phone.pull().await, "Refused");
                let events = cluster.events(0, 0).await.unwrap();
                for (event, count) in [
                    ("staff ada: RotateKeys", 1),
                    ("staff ada: EraseWallet", 2),
                    ("staff bob: EraseWallet", 1),
                    ("staff bob: GrantRole", 1),
                ] {
                    let found = events.iter().filter(|found| *found == event).count();
                    assert_eq!(found, count, "{event}: {events:#?}");
                }
            }
        }
        assert_eq!(admin(&cluster, "limits").await.succeeded()["records"], 50);
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn an_old_login_gets_the_challenge_of_rfc_9470() {
        let plan = ClusterPlan::of(1).setting("oidc.max_age_s", 1);
        let Some((provider, cluster)) = Provider::start(plan).await else { return };
        admin(&cluster, "roles grant ada operator").await.succeeded();
        let ada = provider.staff("ada", true).await;
        let refusal = until("the login is too old", async || {
            let answer = call(&cluster, "/holdfast.admin.v1.Admin/DrillKeys", &ada).await;
            (code(&answer) == "step_up").then(|| answer.unwrap_err())
        })
        .await;
        assert_eq!(
            refusal.metadata().get("www-authenticate").unwrap(),
            r#"DPoP algs="ES256", error="insufficient_user_authentication", acr_values="mfa", max_age="1""#
        );
    }
}
