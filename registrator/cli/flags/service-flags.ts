/** Flags for service names, addresses and keys, shared by the agent and `exec`. */

import type { Command } from 'commander';
import { UsageError } from '../../../core/util/usage-error.ts';
import { addLogFlags, type LogFlags } from '../../../exec/cli/context.ts';
import { createIntegerRangeParser, toFlagParser, toRepeatableParser } from '../../../lib/cli/values.ts';
import type { Logger } from '../../../lib/log/log.ts';
import { DEFAULT_PREFIXES } from '../../../model/services/layout.ts';
import { type AddressRule, parseAddressRules } from '../../address/rules.ts';
import type { AgentOptions } from '../../agent/agent-options.ts';
import { splitList } from '../../definitions/labels/settings.ts';
import type { Layout } from '../../layouts/layout.ts';
import { createDefaultLayouts, LAYOUT_NAMES, parseLayout } from '../../layouts/layouts.ts';
import { resolveNodeId } from './node-id.ts';
import { parseIpFlag, parseNodeId } from './values.ts';

export interface ServiceFlags extends LogFlags {
  hostname?: string;
  stateDir?: string;
  ip?: string;
  address?: AddressRule[];
  allowLoopback?: boolean;
  tags?: string[];
  prefix?: string;
  layout?: string[];
  ttl: number;
}

export function addServiceFlags(command: Command): Command {
  command
    .optionsGroup('Services:')
    .option(
      '--hostname <name>',
      'node ID, used as the first part of default service IDs (default: the hostname)',
      parseNodeId,
    )
    .option(
      '--state-dir <dir>',
      'directory in which to persist the node ID, host credential, API registrations, health state, catalog and cluster members',
    )
    .option(
      '--ip <address>',
      'IP address to register (default: the address of the interface with the default route)',
      parseIpFlag,
    )
    .option(
      '--address <rules>',
      'comma-separated address rules (the first match wins): host, container, interface:NAME, network:NAME, ' +
        'cidr:RANGE, label:NAME or an IP address',
      toFlagParser(parseAddressRules),
    )
    .option('--allow-loopback', 'also register loopback addresses, which only this host can reach')
    .option('--tags <list>', 'comma-separated tags to add to every service', splitList)
    .optionsGroup('Keys:')
    .option(
      '--prefix <prefix>',
      `key prefix for the address layout, <prefix>/<name>/<id> = ip:port (default: ${DEFAULT_PREFIXES.address})`,
    )
    .option(
      '--layout <layout[:place]>',
      `key and value format: ${LAYOUT_NAMES.join(', ')}; repeatable (default: address and json, or only address with --prefix)`,
      toRepeatableParser(validateLayout),
    )
    .option(
      '--ttl <seconds>',
      'how long registrations remain if the agent stops renewing them',
      createIntegerRangeParser(1, 86_400),
      15,
    );
  return addLogFlags(command);
}

function validateLayout(text: string): string {
  parseLayout(text);
  return text;
}

/** @throws UsageError if two layouts would write under the same prefix */
export function buildServiceOptions(flags: ServiceFlags, internal = false, log?: Logger) {
  const options = {
    hostname: resolveNodeId(flags.hostname, flags.stateDir, undefined, { log }),
    layouts: resolveLayouts(flags),
    address: buildAddressRules(flags, internal),
    allowLoopback: flags.allowLoopback ?? false,
    tags: flags.tags ?? [],
    ttlSeconds: flags.ttl,
  } satisfies AgentOptions;
  return options;
}

/** `--ip` and `--internal` are shorthand for address rules. Rules in `--address` take precedence. */
function buildAddressRules({ address = [], ip }: ServiceFlags, internal: boolean): AddressRule[] {
  const host: AddressRule = ip === undefined ? { kind: 'host' } : { kind: 'ip', ip };
  if (address.length > 0 && ip === undefined && !internal) return address;
  return [...address, ...(internal ? [{ kind: 'container' } as const] : []), host];
}

function resolveLayouts(flags: ServiceFlags): Layout[] {
  if (flags.layout === undefined && flags.prefix === undefined) return createDefaultLayouts();
  const { layout = ['address'], prefix = DEFAULT_PREFIXES.address } = flags;
  const layouts = layout.map((text) => parseLayout(text === 'address' ? `address:${prefix || '/'}` : text));
  const roots = layouts.map(({ root }) => root);
  const duplicate = roots.find((root, at) => roots.indexOf(root) !== at);
  if (duplicate === undefined) return layouts;
  throw new UsageError(
    `two layouts use the same prefix ${duplicate}; give one of them a different prefix, such as --layout json:/catalog`,
  );
}
