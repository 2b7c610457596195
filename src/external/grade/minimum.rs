//! What a whole built-in level must show before it passes.
//!
//! A user's routes can rule out most checks, and the rest may say nothing about replication. So a level needs one
//! passed check for each demand. The user who chooses the checks, with `--check` or `--checks`, also chooses the demands.

use crate::base::event::event_text::{Lang, say};
use crate::trials::scenario::check::Level;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    /// Writes reach the other nodes.
    Copies,
    /// Writes outlive a kill or a restart of the leader.
    Survival,
}

impl Demand {
    /// Returns the demands of a level. The level `chapter` restarts no leader that cannot be replaced.
    pub(crate) fn of(level: Level, has_elections: bool) -> &'static [Demand] {
        match (level, has_elections) {
            (Level::Chapter, false) => &[Demand::Copies],
            _ => &[Demand::Copies, Demand::Survival],
        }
    }

    /// Returns the ids of the checks that show it.
    pub(crate) fn checks(self) -> [&'static str; 3] {
        match self {
            Demand::Copies => ["replication", "copies", "caught-up"],
            Demand::Survival => ["failover", "restart", "kept-writes"],
        }
    }

    /// Says what no check has shown.
    pub(crate) fn describe(self, lang: Lang) -> String {
        match self {
            Demand::Copies => say!(
                lang,
                "no check showed that a write reaches the other nodes",
                "aucune vérification n'a montré qu'une écriture atteint les autres nœuds"
            ),
            Demand::Survival => say!(
                lang,
                "no check showed that a write survives a kill or a restart of the leader",
                "aucune vérification n'a montré qu'une écriture survit à l'arrêt ou au redémarrage du leader"
            ),
        }
    }

    /// Says how a check can show it.
    pub(crate) fn advice(self, lang: Lang) -> String {
        match self {
            Demand::Copies => say!(
                lang,
                "If followers serve reads, remove `leader-only` from your routes. If your nodes elect their leader, give [status] a `role` and `elections = true`.",
                "Si les followers répondent aux lectures, retirez `leader-only` de vos routes. Si vos nœuds élisent leur leader, donnez à [status] un `role` et `elections = true`."
            ),
            Demand::Survival => say!(
                lang,
                "If your nodes elect their leader, give [status] a `role` and `elections = true`. If the leader is fixed, use --level raft, which restarts all nodes.",
                "Si vos nœuds élisent leur leader, donnez à [status] un `role` et `elections = true`. Si le leader est fixe, utilisez --level raft, qui redémarre tous les nœuds."
            ),
        }
    }
}
