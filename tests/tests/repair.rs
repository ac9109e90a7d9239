//! G1, G9, G10: damaged files, failing disks, and the repair of replicas without an operator.

mod damage;
mod disks;
mod gaps;
mod read_errors;
mod replicas;
mod restarts;
mod slow_reads;
mod stalls;
