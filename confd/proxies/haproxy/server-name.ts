/** The names of the servers in HAProxy's backends. */
import { logsJson, type ProxySettings } from '../common/settings.ts';

/** Follows a canary's address. A server cannot stop being a backup at runtime, but another can replace it. */
export const CANARY_SUFFIX = '.canary';

/** The JSON log reads the instance's ID from the name, because a server and its name can be added at runtime. */
export const formatServerName = (settings: ProxySettings, address: string, instanceId: string): string =>
  logsJson(settings) ? `${address}_${instanceId}` : address;
