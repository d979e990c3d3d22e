import type { Section } from '../common/section.ts';

export async function generateCommands(): Promise<Section> {
  return { files: [], entries: [] };
}
