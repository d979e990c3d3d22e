import type { ReferenceEntry, ReferenceSection } from '../common/section.ts';
import { readAgentPage, readExecPage } from './agent.ts';
import { type CommandDoc, listFlags } from './command.ts';
import { splitDefault } from './help-text.ts';
import { formatCommandPage } from './page.ts';
import { readRendererPage } from './renderer.ts';
import { readRosterPage } from './roster.ts';
import { readRosterctlPage } from './rosterctl.ts';

export async function generateCommands(): Promise<ReferenceSection> {
  const pages = [readRosterPage(), readAgentPage(), readRendererPage(), readExecPage(), await readRosterctlPage()];
  return {
    files: pages.map(formatCommandPage),
    entries: pages.flatMap(({ commands }) => commands.flatMap(listEntries)),
  };
}

function listEntries(command: CommandDoc): ReferenceEntry[] {
  const flags = listFlags(command).map(({ name, description }) => {
    return { kind: 'flag', scope: command.name, name, description: splitDefault(description).text };
  });
  return [{ kind: 'command', scope: '', name: command.name, description: command.summary }, ...flags];
}
