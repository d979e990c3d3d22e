import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseEnvironmentFile } from '../../server/config/environment-file.ts';

export const SYSTEMD_DIRECTORY = fileURLToPath(new URL('../../packaging/systemd/', import.meta.url));
export const UNITS = ['roster', 'roster-registrator', 'roster-confd'] as const;

export interface UnitCommand {
  /** The `ExecStart=` arguments, excluding `roster`. */
  readonly args: string[];
  /** The variables from `Environment=`, plus every example in the environment file. */
  readonly env: Record<string, string>;
}

/** Returns the command that systemd would run if every example in the environment file were uncommented. */
export function readUnitCommand(unit: string): UnitCommand {
  const text = readFileSync(`${SYSTEMD_DIRECTORY}${unit}.service`, 'utf8');
  const readDirective = (name: string) =>
    [...text.matchAll(new RegExp(`^${name}=(.*)$`, 'gm'))].map((match) => match[1]!);
  const examples = readFileSync(`${SYSTEMD_DIRECTORY}default/${unit}`, 'utf8').replace(/^#(?=[A-Z])/gm, '');
  const variables = [
    ...parseEnvironmentFile(readDirective('Environment').join('\n'), unit),
    ...parseEnvironmentFile(examples, unit),
  ];
  const env = Object.fromEntries(variables.map(({ name, value }) => [name, value]));
  // A variable such as $FLAGS expands to multiple arguments.
  const words = readDirective('ExecStart')[0]!.split(' ');
  const args = words.flatMap((word) => (word.startsWith('$') ? env[word.slice(1)]!.split(' ') : [word]));
  return { args: args.slice(1), env };
}
