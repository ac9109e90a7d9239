//! Cluster membership and replica placement.
//!
//! Group 0 stores the node registry and the placement of each group's replicas. Operator requests
//! ([`bootstrap`], [`join`], [`leave`]) change only group 0. Its leader plans the placements from the
//! registry ([`plan`], [`spread`]), and each group's leader moves its replicas towards the placement, one step
//! at a time ([`reconcile`]). Every step can be repeated, and a new leader repeats it. No voter set ever
//! violates the [`rule`]. Each node starts and deletes its own [`replicas`].

pub(crate) mod adopt;
mod announce;
pub(crate) mod bootstrap;
pub(crate) mod capacity;
pub(crate) mod cluster_view;
pub(crate) mod discovery;
mod join;
mod leave;
pub(crate) mod level;
pub(crate) mod metadata;
pub(crate) mod new_groups;
pub(crate) mod plan;
pub(crate) mod readmit;
pub(crate) mod reconcile;
pub(crate) mod registration;
pub(crate) mod registry;
pub(crate) mod rejoin;
pub(crate) mod replicas;
pub(crate) mod request;
pub(crate) mod rule;
pub(crate) mod spread;
