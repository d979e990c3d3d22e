/**
 * Finds characters that are invisible or look like a space. They are common in text pasted from web pages and chats.
 */

const CHARACTER_NAMES: Readonly<Record<string, string>> = {
  '\u00a0': 'no-break space',
  '\u00ad': 'soft hyphen',
  '\u200b': 'zero-width space',
  '\u200c': 'zero-width non-joiner',
  '\u200d': 'zero-width joiner',
  '\u200e': 'left-to-right mark',
  '\u2028': 'line separator',
  '\u202f': 'narrow no-break space',
  '\u2060': 'word joiner',
  '\u3000': 'ideographic space',
  '\ufeff': 'byte-order mark',
};

/** Excludes spaces, tabs and line breaks. */
const INVISIBLE_CHARACTER_PATTERN = /(?![ \t\r\n])[\p{Zs}\p{Zl}\p{Zp}\p{Cf}\p{Cc}]/gu;

export interface InvisibleCharacter {
  readonly offset: number;
  /** Such as `no-break space (U+00A0)`. */
  readonly name: string;
}

export function findInvisibleCharacters(text: string): InvisibleCharacter[] {
  return Array.from(text.matchAll(INVISIBLE_CHARACTER_PATTERN), ({ 0: character, index }) => {
    const code = `U+${character.codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0')}`;
    return { offset: index, name: `${CHARACTER_NAMES[character] ?? 'invisible character'} (${code})` };
  });
}
