//! Certificates that a cluster's own authority signs.

use crate::TestCluster;
use testkit::certificates::{Certificate, Subject};

impl TestCluster {
    /// Signs a certificate with the authority of this cluster.
    pub fn certify(&self, subject: Subject) -> Certificate {
        subject.signed_by(&Certificate::read(self.dir(), "ca"))
    }

    /// A new certificate of a node that expires in this many days.
    pub fn certify_node(&self, node: usize, days: u32) -> Certificate {
        let plan = &self.nodes()[node].plan;
        let uri = format!("spiffe://holdfast.local/node/{}", plan.name);
        self.certify(Subject::identity(&uri, &plan.dc).host(&plan.host).days(days))
    }
}
