//! Measures what several leaders change: one leader and two, each on four nodes in two distant sites.

use std::time::Duration;

use serde::Serialize;

use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::control::ControlClient;
use crate::model::faults::target::targets;
use crate::model::faults::{Fault, LinkFault};
use crate::model::wire::siblings::split;
use crate::trials::compare::findings::Speed;
use crate::trials::compare::load::{self, Load};
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::settle::{SETTLE_TIMEOUT, compare, settle};
use crate::trials::scenario::{self, Setup};

pub(crate) const NODES: usize = 4;

/// The delay between the sites, in each direction.
pub(crate) const DISTANCE: Duration = Duration::from_millis(50);

/// Number of keys that both sites write during the partition.
pub(crate) const CONFLICTS: usize = 5;

const TIMED_WRITES: usize = 10;

/// The sites are partitioned for so many election timeouts before they write.
const PARTITION_TIMEOUTS: u32 = 4;

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SiteFindings {
    pub(crate) mode: String,
    /// Under load, without a distance.
    pub(crate) put: Speed,
    /// Single writes of a client in the site of the first leader, and of one in the other site.
    pub(crate) near: Speed,
    pub(crate) far: Speed,
    /// Writes during the partition.
    pub(crate) tried: usize,
    pub(crate) acknowledged: usize,
    pub(crate) lost: usize,
}

struct Trial {
    driver: LiveDriver,
    /// The site of the first leader comes first.
    sites: [Vec<NodeId>; 2],
}

/// Measures a cluster of [`NODES`] nodes that serves only this run. The load lasts for `time`.
pub(crate) async fn measure(
    control: ControlClient,
    mode: String,
    setup: &Setup,
    time: Duration,
) -> Result<SiteFindings, String> {
    let mut findings = SiteFindings {
        mode,
        ..SiteFindings::default()
    };
    let driver = scenario::connect(control.clone(), setup).await?;
    let sends_context = driver.store().has_siblings();
    let writes = Load::Put { sends_context };
    load::measure(&control, time, &mut findings.put, writes).await?;
    let observed = settle(&driver, &[])
        .await
        .map_err(|error| error.to_string())?;
    let mut sites = [[1, 2], [3, 4]].map(|site| site.map(NodeId::nth).to_vec());
    sites.sort_by_key(|site| {
        observed
            .leader()
            .is_none_or(|leader| !site.contains(&leader.id))
    });
    let trial = Trial { driver, sites };
    trial.time_writes(&mut findings).await?;
    trial.write_during_partition(setup, &mut findings).await?;
    Ok(findings)
}

impl Trial {
    async fn leader_of(&self, site: &[NodeId]) -> Result<Option<NodeId>, String> {
        let observed = self.driver.observe().await?;
        let mut leaders = observed
            .leaders()
            .into_iter()
            .map(|leader| leader.id.clone());
        Ok(leaders.find(|leader| site.contains(leader)))
    }

    async fn put(&self, node: &NodeId, key: &str, value: &Value) -> bool {
        let write = OperationKind::Put(value.clone(), None);
        matches!(
            self.driver.execute(node, &Key::new(key), &write).await,
            OperationResult::Applied(_)
        )
    }

    async fn time_writes(&self, findings: &mut SiteFindings) -> Result<(), String> {
        let ([near, far], driver) = (&self.sites, &self.driver);
        let fault = LinkFault {
            delay: DISTANCE,
            ..LinkFault::default()
        };
        let distance = Fault::links(targets(near), targets(far), fault, false);
        driver.inject(&distance, 1, None).await?;
        let leader = self
            .leader_of(near)
            .await?
            .ok_or("the first site has lost its leader")?;
        self.time_at(&leader, &mut findings.near).await?;
        // A client without a leader in its own site crosses the distance.
        let nodes = targets(near);
        driver
            .inject(&Fault::Client { nodes, fault }, 1, None)
            .await?;
        self.time_at(
            &self.leader_of(far).await?.unwrap_or(leader),
            &mut findings.far,
        )
        .await?;
        driver.heal_all().await
    }

    async fn time_at(&self, leader: &NodeId, speed: &mut Speed) -> Result<(), String> {
        for n in 0..TIMED_WRITES {
            let began = self.driver.now();
            if !self
                .put(leader, &format!("timed-{n}"), &Value::string("timed"))
                .await
            {
                return Err("a write without load was not acknowledged".to_owned());
            }
            speed.add([self.driver.now() - began]);
        }
        Ok(())
    }

    async fn write_during_partition(
        &self,
        setup: &Setup,
        findings: &mut SiteFindings,
    ) -> Result<(), String> {
        let (driver, groups) = (
            &self.driver,
            self.sites.iter().map(|site| targets(site)).collect(),
        );
        driver
            .inject(
                &Fault::Partition {
                    groups,
                    one_way: false,
                },
                1,
                None,
            )
            .await?;
        driver
            .advance((PARTITION_TIMEOUTS * setup.election_timeout).as_micros() as u64)
            .await;
        let mut acknowledged = Vec::new();
        for site in &self.sites {
            let (leader, value) = (self.leader_of(site).await?, Value::string(site[0].as_str()));
            for key in (0..CONFLICTS).map(|n| format!("conflict-{n}")) {
                findings.tried += 1;
                if self
                    .put(leader.as_ref().unwrap_or(&site[0]), &key, &value)
                    .await
                {
                    acknowledged.push((key, value.clone()));
                }
            }
        }
        driver.heal_all().await?;
        findings.acknowledged = acknowledged.len();
        for (key, value) in acknowledged {
            findings.lost += usize::from(!self.final_values(&key).await?.contains(&value));
        }
        Ok(())
    }

    /// Waits until all nodes agree on `key`.
    async fn final_values(&self, key: &str) -> Result<Vec<Value>, String> {
        let (driver, end) = (&self.driver, self.driver.now() + SETTLE_TIMEOUT);
        let observed = settle(driver, &[])
            .await
            .map_err(|error| error.to_string())?;
        while let Err(difference) = compare(driver, &observed, key).await {
            if driver.now() >= end {
                return Err(difference.to_string());
            }
            driver.advance(10_000).await;
        }
        let value = driver.read_local(&self.sites[0][0], &Key::new(key)).await;
        let value = value.map_err(|()| format!("a read of {key} got no answer"))?;
        Ok(value
            .map(|value| split(value.as_str()).unwrap_or(vec![value]))
            .unwrap_or_default())
    }
}
