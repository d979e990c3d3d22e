/** Detects outdated copies of the built-in proxy templates for `doctor`. */
import { RosterError } from '../../../core/errors.ts';
import type { Context } from '../../context/context.ts';
import { formatNameList } from '../services/format.ts';
import { readSources } from '../services/read-fleet.ts';
import type { Note } from './before-upgrade.ts';

const REMEDY =
  'On each node, run roster init renderer --proxy NAME to use the built-in template. If it reports edits, move them ' +
  'to templates/routes.d, and delete the copy.';

/** Covers the reports that the user may read. An outdated copy still works, so it is only a warning. */
export async function checkTemplates(context: Context): Promise<Note[]> {
  try {
    const { records } = await readSources(context, { required: [], optional: ['files'] });
    const outdated = records.flatMap((part) => {
      if (part.kind !== 'file') return [];
      const copy = part.record?.routing?.outdatedTemplate;
      return copy === undefined ? [] : `${part.node} (${copy.version})`;
    });
    const text = `nodes with an outdated copy of the proxy template: ${formatNameList(outdated)}`;
    return outdated.length === 0 ? [] : [{ severity: 'warning', text, remedy: REMEDY }];
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return [{ severity: 'note', text: `cannot check proxy templates: ${error.message}`, remedy: '' }];
  }
}
