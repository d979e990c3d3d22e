import { stripVTControlCharacters } from 'node:util';
import { FAILURE_TEXT_MAX } from '../../model/services/failure.ts';

/**
 * Sanitizes and truncates command output, which can contain color codes or control characters that alter how a terminal
 * or web page renders.
 */
export function sanitizeText(text: string): string {
  const plain = stripVTControlCharacters(text)
    .replaceAll('\r\n', '\n')
    .replace(/[^\P{Cc}\n\t]|[\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu, '')
    .replace(/\p{Cs}/gu, '\ufffd')
    .trim();
  const characters = [...plain.slice(0, 2 * FAILURE_TEXT_MAX + 2)];
  return characters.length <= FAILURE_TEXT_MAX ? plain : `${characters.slice(0, FAILURE_TEXT_MAX - 3).join('')}...`;
}
