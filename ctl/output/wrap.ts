/** Wraps text to fit the terminal. */

/** Splits text into fixed-width chunks. Keys are never truncated, because users copy them. */
export function splitByWidth(text: string, width: number): string[] {
  if (text.length <= width) return [text];
  return text.match(new RegExp(`.{1,${width}}`, 'gsu')) ?? [''];
}

/** Wraps text at word boundaries. */
export function wrapText(text: string, width: number): string[] {
  const lines: string[] = [];
  for (const word of text.split(' ')) {
    const line = lines.at(-1);
    if (line !== undefined && line.length + 1 + word.length <= width) lines[lines.length - 1] = `${line} ${word}`;
    else lines.push(...splitByWidth(word, width));
  }
  return text === '' ? [] : lines;
}
