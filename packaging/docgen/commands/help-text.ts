/** Converts terminal help text to Markdown. */
import { escapeText, formatCode, formatCodeBlock } from '../common/markdown.ts';

/** Quoted code, URLs, flags and environment variables. */
const CODE = /(`[^`]+`|\b[a-z\d]+:\/\/(?:[^\s,;)]*[^\s,;).])?|(?<![\w-])--[a-z][a-z\d-]*|\$?\b[A-Z]+(?:_[A-Z\d]+)+\b)/;

export function formatInline(text: string): string {
  return text
    .split(CODE)
    .map((part, i) => (i % 2 === 0 ? escapeText(part) : formatCode(part.replaceAll('`', ''))))
    .join('');
}

/** Turns a help fragment into a sentence. */
export function formatSentence(text: string): string {
  // Names that are always lowercase, and words that are really values or paths.
  const keepsCase = /^(?:etcd|gRPC|xDS|roster|rosterctl|systemd|\w*[\d_/:=.])/.test(text);
  const sentence = keepsCase ? text : text.charAt(0).toUpperCase() + text.slice(1);
  return formatInline(sentence.endsWith('.') ? sentence : `${sentence}.`);
}

/** Indented lines become code blocks, and all other lines become paragraphs. */
export function formatDetails(text: string): string[] {
  const blocks = text.match(/(?:^ .*\n?)+|(?:^\S.*\n?)+/gm) ?? [];
  return blocks.map((block) =>
    block.startsWith(' ')
      ? formatCodeBlock('text', block.replace(/^ {1,2}/gm, ''))
      : formatInline(block.trim().replaceAll('\n', ' ')),
  );
}

/** Separates a trailing `(default: VALUE)`, which describes a default that is not a constant. */
export function splitDefault(help: string): { text: string; note: string | undefined } {
  const [, text = help, note] = /^(.*?) \(default:? ([^()]+)\)$/s.exec(help) ?? [];
  return { text, note };
}

/** Returns the usage lines for `command`, from help text that starts with `usage:`. */
export function readUsage(help: string, command: string): string[] {
  const lines = help.slice('usage:'.length, help.indexOf('\n\n')).split('\n');
  const usage = lines.map((line) => line.trim()).filter((line) => `${line} `.startsWith(`${command} `));
  if (usage.length === 0) throw new Error(`the help text has no usage line for ${command}`);
  return usage;
}

/** Returns the help text without its usage lines, and without the flag lists of `describeFlags` and their titles. */
export function readProse(help: string): string {
  return help
    .slice(help.indexOf('\n\n'))
    .replace(/(?:^Flags .*:\n)?(?:^ {2}--\S+ '.*'(?:\n {8}.*)+\n?)+/gm, '')
    .replace('Defaults are shown in quotes. ', '')
    .trim();
}
