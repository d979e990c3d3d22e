/** The configurations with releases, and which release each program runs, as the store has them now. */
import { computed } from '@preact/signals';
import { PROGRAMS_PREFIX, type Refusal, readProgram } from '../../model/releases/program.ts';
import { canaryKey } from '../../model/releases/publication.ts';
import {
  type CanaryRecord,
  CONFIGURATIONS_PREFIX,
  type ConfigurationRecord,
  readCanary,
  readConfiguration,
} from '../../model/releases/release.ts';
import { type Bytes, toText } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';
import { Mirror } from '../store/mirror.ts';
import { mayRead } from '../store/permissions.ts';
import { shared } from '../store/shared.ts';

/** Pairs that one request reads. */
const PAGE = 1000;

export const configurationsMirror = new Mirror(PAGE);
export const programsMirror = new Mirror(PAGE);

export const mayReadReleases = (): boolean => mayRead(CONFIGURATIONS_PREFIX);

export const followConfigurations = shared(() =>
  mayReadReleases() ? configurationsMirror.follow([CONFIGURATIONS_PREFIX]) : () => {},
);
/** Without the permission, nobody is known to run anything. */
export const followPrograms = shared(() =>
  mayRead(PROGRAMS_PREFIX) ? programsMirror.follow([PROGRAMS_PREFIX]) : () => {},
);

export interface Released {
  readonly prefix: Bytes;
  readonly record: ConfigurationRecord;
  /** Set while a release is tried on some programs. */
  readonly canary: CanaryRecord | undefined;
}

/** In the order of their prefixes. */
export const configurations = computed((): readonly Released[] => {
  const { value: pairs } = configurationsMirror.pairs;
  return [...pairs.values()]
    .flatMap(({ key, value }) => {
      const record = key.endsWith('/') ? readConfiguration(toText(value) ?? '') : undefined;
      if (record === undefined) return [];
      const prefix = key.slice(CONFIGURATIONS_PREFIX.length);
      return [{ prefix, record, canary: readCanary(toText(pairs.get(canaryKey(prefix))?.value ?? '') ?? '') }];
    })
    .sort((a, b) => (a.prefix < b.prefix ? -1 : 1));
});

/** The configuration that a key is an option of. */
export const configurationWith = (key: Bytes): Released | undefined =>
  configurations.value.find(({ prefix }) => key.startsWith(prefix));

export interface Program {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The release that it runs; 0: none. */
  readonly runs: number;
  readonly refuses: Refusal | undefined;
  /** Its report, which tells since when. */
  readonly pair: Pair;
}

const reports = computed(() =>
  [...programsMirror.pairs.value.values()].flatMap((pair) => {
    const record = readProgram(toText(pair.value) ?? '');
    return record === undefined ? [] : [{ pair, record }];
  }),
);

/** Those that follow the configuration, by name. */
export function programsOf(prefix: Bytes): readonly Program[] {
  const name = toText(prefix) ?? '';
  return reports.value
    .flatMap(({ pair, record: { runs, refuses, labels } }) => {
      const [release, refusal] = [runs[name], refuses[name]];
      if (release === undefined && refusal === undefined) return [];
      const own = toText(pair.key.slice(PROGRAMS_PREFIX.length)) ?? pair.key;
      return [{ name: own, labels, runs: release ?? 0, refuses: refusal, pair }];
    })
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}
