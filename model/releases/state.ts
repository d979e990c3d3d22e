/**
 * The states of a configuration:
 *
 *     unreleased --publish--> stable --start canary--> canary --promote or abort--> stable
 */
import type { ByteText } from '../byte-text.ts';
import { formatCanaryKey, formatConfigurationKey } from './key-layout.ts';
import { type CanaryRecord, type ConfigurationRecord, parseCanary, parseConfiguration } from './release.ts';

export interface UnreleasedState {
  readonly kind: 'unreleased';
  readonly prefix: ByteText;
}

export interface StableState {
  readonly kind: 'stable';
  readonly prefix: ByteText;
  readonly record: ConfigurationRecord;
}

/** The keys still hold the stable release. The canary's values exist only in its release record. */
export interface CanaryState {
  readonly kind: 'canary';
  readonly prefix: ByteText;
  readonly record: ConfigurationRecord;
  readonly canary: CanaryRecord;
}

export type ReleasedState = StableState | CanaryState;
export type ReleaseState = UnreleasedState | ReleasedState;

export interface ParsedState {
  readonly state: ReleaseState;
  /** Records that exist but were skipped. */
  readonly invalidKeys: readonly ByteText[];
}

/**
 * Parses the values of a configuration's two records; undefined means that the key is missing. A damaged state always
 * falls back to the keys: an invalid record is skipped, and a canary counts only with a valid configuration record.
 */
export function parseState(
  prefix: ByteText,
  configurationValue: ByteText | undefined,
  canaryValue: ByteText | undefined,
): ParsedState {
  const record = configurationValue === undefined ? undefined : parseConfiguration(configurationValue);
  const canary = canaryValue === undefined || record === undefined ? undefined : parseCanary(canaryValue);
  const invalidKeys = [
    ...(configurationValue !== undefined && record === undefined ? [formatConfigurationKey(prefix)] : []),
    ...(canaryValue !== undefined && canary === undefined ? [formatCanaryKey(prefix)] : []),
  ];
  if (record === undefined) return { state: { kind: 'unreleased', prefix }, invalidKeys };
  if (canary === undefined) return { state: { kind: 'stable', prefix, record }, invalidKeys };
  return { state: { kind: 'canary', prefix, record, canary }, invalidKeys };
}

/** 0 if there is none. */
export const getStableRelease = (state: ReleaseState): number =>
  state.kind === 'unreleased' ? 0 : state.record.release;

export const getCanaryRelease = (state: ReleaseState): number | undefined =>
  state.kind === 'canary' ? state.canary.release : undefined;

export const getNextRelease = (state: ReleaseState): number =>
  state.kind === 'unreleased' ? 1 : state.record.last + 1;
