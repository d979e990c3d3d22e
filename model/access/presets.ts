/** The permissions that each kind of user needs. `rosterctl user add --preset` and the table in docs/keys.md use them. */
import { BACKUPS_PREFIX } from '../backup-report.ts';
import { CERTIFICATES_PREFIX } from '../certificates/record-keys.ts';
import { NODES_PREFIX } from '../fleet/node-record.ts';
import { DEFAULT_APPLIED_PREFIX } from '../releases/applied.ts';
import { CONFIGURATIONS_PREFIX, RELEASES_PREFIX, SUBSCRIBERS_PREFIX } from '../releases/prefixes.ts';
import { PUBLISHED_PREFIX } from '../renderer-report.ts';
import { SCHEMAS_PREFIX } from '../schemas/schema.ts';
import { DRAINS_PREFIX } from '../services/drain-record.ts';
import { FAILURES_PREFIX } from '../services/failure.ts';
import { ADDRESSES_PREFIX, HOLDS_PREFIX, MARKERS_PREFIX, WRITERS_PREFIX } from '../services/hold-marker.ts';
import { DEFAULT_PREFIXES } from '../services/layout.ts';
import { OVERRIDES_PREFIX } from '../services/override.ts';
import { READS_PREFIX } from '../services/reads.ts';
import { NAME_KEY } from '../store-name.ts';
import { ANALYSES_PREFIX, TRAFFIC_PREFIX } from '../traffic/prefix.ts';

export const PRESETS = ['agent', 'renderer', 'load-balancer', 'application', 'publisher', 'viewer', 'backup'] as const;
export type Preset = (typeof PRESETS)[number];

/** A preset also has all the permissions of its base. */
export const BASE_PRESETS: Readonly<Partial<Record<Preset, Preset>>> = { 'load-balancer': 'renderer' };

export interface Scope {
  /** Each ends with a slash. Default: none. */
  readonly prefix?: readonly string[];
  /** Default: all. */
  readonly service?: readonly string[];
  /** Default: all, but see `mayContainValues`. */
  readonly node?: readonly string[];
}

export interface Grant {
  /** The empty prefix covers all keys. */
  readonly prefix: string;
  readonly access: 'read' | 'write' | 'readwrite';
}

export interface Rule {
  readonly prefixes: readonly string[];
  /** The part of the scope that is appended to each prefix. */
  readonly scopedBy?: keyof Scope;
  /** These keys may quote values from any prefix, so a team may read them only for the nodes named in its scope. */
  readonly mayContainValues?: true;
  readonly read?: readonly Preset[];
  readonly readwrite?: readonly Preset[];
}

const SUBSCRIBER_PRESETS = ['renderer', 'application'] as const;
const READER_PRESETS = [...SUBSCRIBER_PRESETS, 'viewer'] as const;
const LAYOUT_PREFIXES = Object.values(DEFAULT_PREFIXES).map((prefix) => `${prefix}/`);

export const RULES: readonly Rule[] = [
  { prefixes: [''], scopedBy: 'prefix', read: READER_PRESETS, readwrite: ['agent', 'publisher'] },
  {
    prefixes: [CONFIGURATIONS_PREFIX, RELEASES_PREFIX],
    scopedBy: 'prefix',
    read: READER_PRESETS,
    readwrite: ['publisher'],
  },
  { prefixes: [SUBSCRIBERS_PREFIX], scopedBy: 'prefix', read: ['publisher', 'viewer'], readwrite: SUBSCRIBER_PRESETS },
  { prefixes: [SCHEMAS_PREFIX], scopedBy: 'prefix', read: ['application', 'viewer'], readwrite: ['publisher'] },
  { prefixes: [DEFAULT_APPLIED_PREFIX], scopedBy: 'prefix', read: ['viewer'], readwrite: ['publisher'] },
  { prefixes: LAYOUT_PREFIXES, scopedBy: 'service', read: [...READER_PRESETS, 'publisher'], readwrite: ['agent'] },
  {
    prefixes: [FAILURES_PREFIX, READS_PREFIX, MARKERS_PREFIX],
    scopedBy: 'service',
    read: ['viewer'],
    readwrite: ['agent'],
  },
  // With the node records, these tell `--wait` which instances are held.
  { prefixes: [READS_PREFIX, MARKERS_PREFIX], scopedBy: 'service', read: ['publisher'] },
  { prefixes: [ADDRESSES_PREFIX, WRITERS_PREFIX], readwrite: ['agent'] },
  // Not scoped per service, because a reader of many services watches these prefixes in full.
  { prefixes: [HOLDS_PREFIX, OVERRIDES_PREFIX], read: ['agent', ...READER_PRESETS] },
  // Lets an agent end the drain of an instance that has moved, or whose container was replaced.
  { prefixes: [OVERRIDES_PREFIX, DRAINS_PREFIX], scopedBy: 'service', readwrite: ['agent'] },
  // Templates show the nodes of all instances. This precedes the next rule, which replaces it if there is no scope.
  { prefixes: [NODES_PREFIX], read: ['renderer', 'publisher'] },
  { prefixes: [NODES_PREFIX], scopedBy: 'node', readwrite: ['agent', 'renderer'] },
  { prefixes: [PUBLISHED_PREFIX], scopedBy: 'node', mayContainValues: true, read: ['viewer'], readwrite: ['renderer'] },
  { prefixes: [NODES_PREFIX, DRAINS_PREFIX, NAME_KEY], read: ['viewer'] },
  // The records are encrypted, so a viewer learns only the names and the validity of the certificates.
  { prefixes: [CERTIFICATES_PREFIX], read: ['viewer'], readwrite: ['load-balancer'] },
  {
    prefixes: [TRAFFIC_PREFIX],
    scopedBy: 'service',
    read: ['agent', 'publisher', 'viewer'],
    readwrite: ['load-balancer'],
  },
  { prefixes: [ANALYSES_PREFIX], scopedBy: 'service', read: ['viewer'], readwrite: ['agent'] },
  { prefixes: [BACKUPS_PREFIX], readwrite: ['backup'] },
  { prefixes: [''], read: ['backup'] },
];

export function listGrants(preset: Preset, scope: Scope = {}): Grant[] {
  const suffixes = {
    prefix: scope.prefix ?? [],
    service: scope.service?.map((name) => `${name}/`) ?? [''],
    node: scope.node?.map((name) => `${encodeURIComponent(name)}/`) ?? [''],
  };
  const mayReadQuotes = scope.node !== undefined || (suffixes.prefix.length === 0 && scope.service === undefined);
  return RULES.flatMap((rule) => {
    const full = findAccess(rule, preset);
    const access = rule.mayContainValues && !mayReadQuotes ? withoutRead(full) : full;
    if (access === undefined) return [];
    const endings = rule.scopedBy === undefined ? [''] : suffixes[rule.scopedBy];
    return rule.prefixes.flatMap((prefix) => endings.map((ending) => ({ prefix: prefix + ending, access })));
  });
}

/** Returns the grants that the preset has in addition to those of its base. */
export function listAddedGrants(preset: Preset, scope: Scope): Grant[] {
  const base = BASE_PRESETS[preset];
  const inherited = base === undefined ? [] : listGrants(base, scope);
  return listGrants(preset, scope).filter(({ prefix }) => !inherited.some((grant) => grant.prefix === prefix));
}

export function isScopedBy(preset: Preset, part: keyof Scope): boolean {
  return RULES.some((rule) => rule.scopedBy === part && findAccess(rule, preset) !== undefined);
}

const withoutRead = (access: Grant['access'] | undefined): Grant['access'] | undefined =>
  access === 'readwrite' ? 'write' : undefined;

function findAccess(rule: Rule, preset: Preset): Grant['access'] | undefined {
  const isGranted = (each: Preset): boolean => each === preset || each === BASE_PRESETS[preset];
  return (['readwrite', 'read'] as const).find((access) => rule[access]?.some(isGranted));
}
