/** Parsers for the values of flags. Their errors say what was expected. */

import { InvalidArgumentError } from 'commander';
import { parseDuration } from '../../lib/flags/duration.ts';
import { parseTcpAddress, type TcpAddress } from '../../lib/http/address.ts';
import { SYSTEM_PREFIX } from '../../model/prefixes.ts';
import { isInstanceAddress } from '../../model/services/ip-address.ts';
import { normalizePrefix } from '../../model/services/layout.ts';
import type { StopPolicy } from '../agent.ts';
import { nameFault, trimmed } from '../metadata/text.ts';

export function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || value < min || value > max) {
      throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`);
    }
    return value;
  };
}

/** Parses `50%` or `50`. */
export function percentage(text: string): number {
  const value = Number(text.replace(/%$/, ''));
  if (/^\d+%?$/.test(text) && value >= 1 && value <= 100) return value;
  throw new InvalidArgumentError('Expected a percentage from 1% to 100%.');
}

/** Parses milliseconds, as a number or as a text like `2s`. */
export function duration(text: string): number {
  const ms = parseDuration(text, 'ms');
  if (ms !== undefined && ms <= 3_600_000) return ms;
  throw new InvalidArgumentError('Expected milliseconds or a duration such as "500ms" or "10s", up to one hour.');
}

/** Parses `release`, `keep`, or `drain:` with a time in seconds or like `5s`. */
export function stopPolicy(text: string): StopPolicy {
  if (text === 'release' || text === 'keep') return { kind: text };
  const time = /^drain:(.+)$/.exec(text)?.[1] ?? '';
  const ms = parseDuration(time, 's');
  if (ms !== undefined && ms <= 3_600_000) return { kind: 'drain', ms };
  throw new InvalidArgumentError('Expected release, keep or drain:DURATION (up to one hour), such as "drain:5s".');
}

/** Parses a name or id of a service, by the rules for containers and files. */
export function keyPart(text: string): string {
  const part = trimmed(text);
  const fault = nameFault(part);
  if (fault === undefined) return part;
  throw new InvalidArgumentError(`The value is not allowed because ${fault}.`);
}

export function hostPart(text: string): string {
  if (!/^[^\s/:]+$/.test(text)) throw new InvalidArgumentError('Expected a name without "/", ":" or spaces.');
  return text;
}

export function ipAddress(text: string): string {
  if (!isInstanceAddress(text)) throw new InvalidArgumentError('Expected an IPv4 or IPv6 address without a zone.');
  return text;
}

/** Parses the address of a listener, `host:port` or only a port; the default host is 127.0.0.1. */
export function listenAddress(text: string): TcpAddress {
  const address = parseTcpAddress(text);
  if (address === undefined) throw new InvalidArgumentError('Expected host:port or a port.');
  return address;
}

/** Parses the name of a host, or a domain with a leading dot. */
export function hostOrDomain(text: string): string {
  domainName(text.replace(/^\./, ''));
  return text;
}

/** Parses the prefix of keys that belong to users. */
export function keyPrefix(text: string): string {
  const prefix = normalizePrefix(text);
  if (prefix !== '' && !`${prefix}/`.startsWith(SYSTEM_PREFIX)) return prefix;
  throw new InvalidArgumentError('Expected a prefix such as /config; "/" and prefixes under /_roster are not allowed.');
}

export function domainName(text: string): string {
  if (!/^(?:[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9])?\.?)+$/i.test(text))
    throw new InvalidArgumentError('Expected a domain such as "roster" or "services.example.org".');
  return text;
}

export function attribute(text: string, before: Record<string, string>): Record<string, string> {
  const at = text.indexOf('=');
  if (at < 1) throw new InvalidArgumentError('Expected key=value.');
  return { ...before, [text.slice(0, at).toLowerCase()]: text.slice(at + 1) };
}

/** Returns `read` as a parser for a flag: its errors are reported as an invalid value. */
export function readWith<T>(read: (text: string) => T): (text: string) => T {
  return (text) => {
    try {
      return read(text);
    } catch (error) {
      throw new InvalidArgumentError((error as Error).message);
    }
  };
}

/** Like {@link readWith}, for a flag that may be repeated. */
export function each<T>(read: (text: string) => T): (text: string, before: T[] | undefined) => T[] {
  const one = readWith(read);
  return (text, before) => [...(before ?? []), one(text)];
}
