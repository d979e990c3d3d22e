import type { ProductionSettings } from '../../../model/production-settings.ts';
import { parseRetention } from '../../config/retention.ts';
import type { ServeFlags } from '../../config/serve-flags.ts';
import { isRemotelyReachable } from './start-warnings.ts';

export function checkProductionSettings(flags: ServeFlags, trustsOnlyPeers: boolean): ProductionSettings {
  const hasPeerTls = usesTls(flags['listen-peer-urls']);
  return {
    client_tls: usesTls([...flags['listen-client-urls'], ...flags['listen-client-http-urls']]),
    peer_tls: hasPeerTls,
    peer_trust: hasPeerTls && trustsOnlyPeers,
    compaction: parseRetention(flags['auto-compaction-mode'], flags['auto-compaction-retention']) !== undefined,
  };
}

/** An additional plaintext listener is acceptable if other hosts cannot reach it. */
function usesTls(urls: readonly string[]): boolean {
  const plaintext = urls.filter((url) => !url.startsWith('https:'));
  return plaintext.length < urls.length && !plaintext.some(isRemotelyReachable);
}
