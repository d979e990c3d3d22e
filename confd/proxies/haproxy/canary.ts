/**
 * Splits a route's requests during a canary analysis. See docs/reference/canary-analysis.md. The rules never change, and read
 * the split from a table, so an analysis needs no reload.
 *
 * The canaries are backups, so they get only the requests that name them, unless the baseline is down. A request for a canary
 * that is down goes to the baseline.
 */
import { ASSET_PATH } from '../../../model/routes/split.ts';
import { DRAW_RANGE, PIN_ATTRIBUTES, UNPIN_ATTRIBUTES } from '../../routes/canary-view.ts';
import type { ProxySettings } from '../common/settings.ts';
import type { ProxySite } from '../common/sites.ts';
import { CANARY_SUFFIX, formatServerName } from './server-name.ts';

/** The parts of a backend's entry. */
const FIELDS = ['threshold', 'count', 'token', 'cookie', 'backend'] as const;

const readField = (name: (typeof FIELDS)[number]): string => `var(txn.split),field(${FIELDS.indexOf(name) + 1},/)`;

/** Maps `BACKEND/NUMBER` to a canary's server, and `BACKEND` to its split. */
export function formatSplitEntries(sites: readonly ProxySite[], settings: ProxySettings): string {
  let text = '';
  for (const { upstream, canary, inherited } of sites.flatMap(({ routes }) => routes)) {
    if (!canary || inherited) continue;
    for (const [at, { name, instanceId }] of canary.servers.entries())
      text += `${upstream}/${at} ${formatServerName(settings, name + CANARY_SUFFIX, instanceId)}\n`;
    const split = { ...canary, count: canary.servers.length, backend: upstream };
    text += `${upstream} ${FIELDS.map((name) => split[name]).join('/')}\n`;
  }
  return text;
}

/** For the frontend. The dot is the table. */
export const CANARY_RULES = `
  http-request set-var(txn.split) 'var(txn.backend),map_str("{{.}}")'
  acl split var(txn.split) -m found
  acl picked var(txn.split_pick) -m found
${(['threshold', 'count', 'token'] as const).map((name) => `  http-request set-var(txn.split_${name}) ${readField(name)} if split`).join('\n')}
{{- /* A rule cannot look up a cookie's name, but no other cookie has this value. */}}
  acl pinned req.cook(),strcmp(txn.split_token) -m int eq 0
  acl drawn rand(${DRAW_RANGE}),sub(txn.split_threshold) -m int lt 0
  http-request set-var(txn.split_pick) rand(${DRAW_RANGE}),mod(txn.split_count) if split pinned || split drawn !{ path -m reg -i '${ASSET_PATH}' }
  http-request set-var(txn.canary) '${readField('backend')},concat(/,txn.split_pick),map_str("{{.}}")' if picked
  http-after-response add-header Set-Cookie "%[${readField('cookie')}]=%[var(txn.split_token)]; ${PIN_ATTRIBUTES}" if split { srv_name,field(1,_) -m end ${CANARY_SUFFIX} } { status lt 500 } { res.hdr(content-type) -m beg -i text/html }
  http-after-response add-header Set-Cookie "%[${readField('cookie')}]=; ${UNPIN_ATTRIBUTES}" if picked { status ge 500 }`;
