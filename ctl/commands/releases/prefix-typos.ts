/** Detects likely typos: a configuration name that has no keys but closely resembles one that does. */
import { prefixRange } from '../../../client/kv/key.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { ensureTrailingSeparator } from '../../queries/children.ts';

interface Suggestion {
  readonly prefix: ByteString;
  readonly args: readonly string[];
}

/** Throws a CommandError if `text` looks like a typo for another configuration or one of its releases. */
export async function rejectMistypedPrefix(context: Context, text: string): Promise<void> {
  const guess = suggestReleaseSlash(text) ?? suggestSeparateOption(text) ?? suggestLeadingSlash(text);
  if (guess !== undefined) await rejectIfEmpty(context, text, guess);
}

/** Like `rejectMistypedPrefix`, but checks only for the `/config/web@3` form. */
export async function rejectMistypedRelease(context: Context, text: string): Promise<void> {
  const guess = suggestReleaseSlash(text);
  if (guess !== undefined) await rejectIfEmpty(context, text, guess);
}

async function rejectIfEmpty(context: Context, text: string, guess: Suggestion): Promise<void> {
  const prefix = ensureTrailingSeparator({ prefix: text, separator: '/' });
  // Ignore errors for the suggested prefix, which the user may not have permission to read.
  if ((await hasKeys(context, prefix)) || !(await hasKeys(context, guess.prefix).catch(() => false))) return;
  const failure = new CommandError(`no keys found under ${formatDisplayKey(prefix)}`, Exit.INVALID_INPUT);
  failure.hint = `did you mean ${guess.args.map(quoteShellWord).join(' ')}?`;
  throw failure;
}

async function hasKeys(context: Context, prefix: ByteString): Promise<boolean> {
  const range = prefixRange(fromByteString(prefix));
  return (await context.client.range({ ...range, count_only: true }, context.call)).count > 0;
}

/** Handles a missing slash before the release number, as in `/config/web@3`. */
function suggestReleaseSlash(text: string): Suggestion | undefined {
  const [, name, release] = /^(.*[^/])@([1-9]\d{0,8})$/s.exec(text) ?? [];
  return name === undefined ? undefined : { prefix: textToByteString(`${name}/`), args: [`${name}/@${release}`] };
}

/** Handles an option joined to the prefix, as in `/config/web/port=9090`. */
function suggestSeparateOption(text: string): Suggestion | undefined {
  const at = text.lastIndexOf('/', text.indexOf('=')) + 1;
  if (!text.includes('=') || at === 0) return undefined;
  return { prefix: textToByteString(text.slice(0, at)), args: [text.slice(0, at), text.slice(at)] };
}

/** Handles a missing leading slash, as in `config/web/`. */
function suggestLeadingSlash(text: string): Suggestion | undefined {
  return text.startsWith('/')
    ? undefined
    : { prefix: ensureTrailingSeparator({ prefix: `/${text}`, separator: '/' }), args: [`/${text}`] };
}
