/** Flag value parsers. Their error messages describe the expected format. */

import { InvalidArgumentError } from 'commander';
import { parseDuration } from '../../../lib/flags/duration.ts';
import { parseTcpAddress, type TcpAddress } from '../../../lib/http/address.ts';
import { SYSTEM_PREFIX } from '../../../model/prefixes.ts';
import { isInstanceAddress } from '../../../model/services/ip-address.ts';
import { normalizePrefix } from '../../../model/services/layout.ts';
import type { StopPolicy } from '../../agent/agent.ts';
import { parseVariableKey } from '../../definitions/labels/settings.ts';

/** Parses `release`, `keep` or `drain:DURATION`, where the duration is a number of seconds or a value such as `5s`. */
export function parseStopPolicy(text: string): StopPolicy {
  if (text === 'release' || text === 'keep') return { kind: text };
  const time = /^drain:(.+)$/.exec(text)?.[1] ?? '';
  const ms = parseDuration(time, 's');
  if (ms !== undefined && ms <= 3_600_000) return { kind: 'drain', ms };
  throw new InvalidArgumentError('Expected release, keep or drain:DURATION (up to one hour), such as "drain:5s".');
}

export function parseNodeId(text: string): string {
  if (!/^[^\s/:]+$/.test(text)) throw new InvalidArgumentError('Expected a name without "/", ":" or spaces.');
  return text;
}

export function parseIpFlag(text: string): string {
  if (!isInstanceAddress(text)) throw new InvalidArgumentError('Expected an IPv4 or IPv6 address without a zone.');
  return text;
}

/** Parses `host:port` or a bare port. The host defaults to 127.0.0.1. */
export function parseListenFlag(text: string): TcpAddress {
  const address = parseTcpAddress(text);
  if (address === undefined) throw new InvalidArgumentError('Expected host:port or a port.');
  return address;
}

/** Parses a hostname, or a domain with a leading dot. */
export function parseHostOrDomain(text: string): string {
  parseDomainName(text.replace(/^\./, ''));
  return text;
}

/** Parses a prefix for user keys. Rejects the root and system prefixes. */
export function parseKeyPrefix(text: string): string {
  const prefix = normalizePrefix(text);
  if (prefix !== '' && !`${prefix}/`.startsWith(SYSTEM_PREFIX)) return prefix;
  throw new InvalidArgumentError('Expected a prefix such as /config; "/" and prefixes under /_roster are not allowed.');
}

export function parseDomainName(text: string): string {
  if (!/^(?:[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9])?\.?)+$/i.test(text))
    throw new InvalidArgumentError('Expected a domain such as "roster" or "services.example.org".');
  return text;
}

/** Converts variable names such as `SERVICE_REGION` to the attributes that they set. */
export function addVariableAttributes(text: string, previous: readonly string[] = []): string[] {
  const keys = text.split(',').map((name) => {
    const key = /^service_[^\s=*]+$/i.test(name.trim()) ? parseVariableKey(name.trim()) : undefined;
    if (key === undefined) throw new InvalidArgumentError('Expected variable names such as SERVICE_REGION.');
    return key;
  });
  return [...previous, ...keys];
}
