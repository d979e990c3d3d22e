/** Determines whether a template lists services, without rendering it. */
import { DEFAULT_DELIMITERS, type Delimiters } from '../../lib/go-template/lexer.ts';
import { byteStringToText } from '../../lib/text/byte-text.ts';
import { findListingFunctions } from './go/dialects.ts';
import type { CompiledTemplate } from './template-engine.ts';

const INSTANCE_FUNCTIONS = findListingFunctions('instances');
const SERVICE_FUNCTIONS = [...INSTANCE_FUNCTIONS, ...findListingFunctions('services')];
const APPARENT_INSTANCE_CALL = new RegExp(`\\{\\{[^{}]{0,200}\\b(?:${INSTANCE_FUNCTIONS.join('|')})[\\s|)}~]`);

function callsAny(template: CompiledTemplate | undefined, names: readonly string[]): boolean {
  return template?.outline().calls.some(({ name }) => names.includes(name)) ?? false;
}

export const listsInstances = (template: CompiledTemplate | undefined): boolean =>
  callsAny(template, INSTANCE_FUNCTIONS);

/** Service names count as well as instances. */
export const listsServices = (template: CompiledTemplate | undefined): boolean => callsAny(template, SERVICE_FUNCTIONS);

/** An approximation for invalid templates, which have no syntax tree. */
export function appearsToListInstances(text: string, { left, right }: Delimiters = DEFAULT_DELIMITERS): boolean {
  return APPARENT_INSTANCE_CALL.test(
    text.replaceAll(byteStringToText(left), '{{').replaceAll(byteStringToText(right), '}}'),
  );
}
