/** `roster serve`, including the flags that it accepts only for compatibility with etcd. */
import { toEnvVarName } from '../../../lib/flags/environment.ts';
import { ignoredFlags } from '../../../server/config/ignored-flags.ts';
import type { imageVariables } from '../../../server/config/image-variables.ts';
import { legacyFlags, unsupportedFlags } from '../../../server/config/legacy-flags.ts';
import { groupServeFlags, SERVE_INTRODUCTION } from '../../../server/config/serve-help.ts';
import type { CommandDoc, FlagDoc, FlagGroup } from './command.ts';
import { readFlagTable } from './flag-table.ts';
import { readProse, readUsage } from './help-text.ts';

const VARIABLES: Readonly<Record<(typeof imageVariables)[number], string>> = {
  ETCD_ROOT_PASSWORD: 'password for the root user; a new cluster sets it and enables authentication on first start',
  ETCD_ROOT_PASSWORD_FILE: 'file that contains the root password; used if ETCD_ROOT_PASSWORD is not set',
  ALLOW_NONE_AUTHENTICATION: 'set to `yes`, `true` or `1` to confirm that access without authentication is intended',
};

export function readServe(summary: string): CommandDoc {
  const name = 'roster serve';
  const groups: FlagGroup[] = [
    ...groupServeFlags().map(([title, table]) => ({ title, flags: readFlagTable(table) })),
    {
      title: 'Ignored flags',
      flags: readFlagTable(ignoredFlags).map((flag) => ({ ...flag, status: 'Ignored' as const })),
    },
    { title: 'Legacy flags', flags: readLegacyFlags() },
    { title: 'Rejected flags', flags: readRejectedFlags() },
  ];
  return {
    name,
    usage: readUsage(SERVE_INTRODUCTION, name),
    summary,
    details: readProse(SERVE_INTRODUCTION),
    groups: groups.map(({ title, flags }) => ({ title, flags: flags.map(addVariable) })),
    variables: VARIABLES,
  };
}

function addVariable(flag: FlagDoc): FlagDoc {
  return flag.name === '--env-file' ? flag : { ...flag, variable: toEnvVarName(flag.name.slice(2)) };
}

function readLegacyFlags(): FlagDoc[] {
  return Object.entries(legacyFlags).map(([name, { boolean, duration, help }]) => {
    const argument = duration ? 'DURATION' : 'VALUE';
    return { name: `--${name}`, argument: boolean ? '' : argument, initial: '', description: help, status: 'Legacy' };
  });
}

function readRejectedFlags(): FlagDoc[] {
  return Object.entries(unsupportedFlags).map(([name, description]) => {
    return { name: `--${name}`, argument: 'VALUE', initial: '', description, status: 'Rejected' };
  });
}
