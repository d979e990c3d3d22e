import type { Reader } from '../system/reader.ts';
import type { InstanceTruth } from './truth.ts';

/** One list of one reader at one moment. */
export interface View {
  readonly reader: Reader;
  /** A service, or `lock`. */
  readonly name: string;
  /** Undefined while a restarted reader has no list yet. */
  readonly ports: readonly number[] | undefined;
  /** For how long the reader has been running with access to the store; negative if it has none. */
  readonly connectedMs: number;
  readonly instances: readonly InstanceTruth[];
}

export const describeView = ({ reader, name, ports }: View): string =>
  `${reader.name} lists ${name} = [${ports?.join(' ') ?? ''}]`;
