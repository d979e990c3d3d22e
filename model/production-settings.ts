/**
 * The `rosterctl doctor --production` checks that only the member itself can evaluate. It reports them in this metric.
 */
export const PRODUCTION_SETTING_METRIC = 'roster_production_setting';

export type ProductionSettings = Readonly<Record<'client_tls' | 'peer_tls' | 'peer_trust' | 'compaction', boolean>>;
