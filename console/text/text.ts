/**
 * UI strings and locale-aware formatting. Strings are written in English in the code, and the English text is the
 * translation key.
 */
import { computed, signal } from '@preact/signals';
import { createSetting } from '../preferences/settings.ts';

export type Language = 'en' | 'zh-CN';
export const LANGUAGES: Readonly<Record<Language, string>> = { en: 'English', 'zh-CN': '简体中文' };

export type Translations = Readonly<Record<string, string>>;

export const language = signal<Language>('en');
const translations = signal<Translations>({});

export async function loadLanguage(chosen?: Language): Promise<void> {
  if (chosen !== undefined) createSetting('language').write(chosen);
  const preferred = createSetting('language').read() ?? navigator.language;
  const next: Language = preferred.toLowerCase().startsWith('zh') ? 'zh-CN' : 'en';
  translations.value = next === 'en' ? {} : (await import('./zh-cn.ts')).words;
  language.value = next;
  document.documentElement.lang = next;
}

/** Translates `text` into the selected language and fills in its `{name}` placeholders from `values`. */
export function t(text: string, values: Readonly<Record<string, string | number>> = {}): string {
  return (translations.value[text] ?? text).replace(/\{(\w+)\}/g, (all, name: string) => {
    const value = values[name];
    return typeof value === 'number' ? formatNumber(value) : (value ?? all);
  });
}

/**
 * Like {@link t}, for a string with an `{n}` count. Only English has a singular form; translations always use the
 * plural.
 */
export function pluralize(n: number, one: string, many: string): string {
  return n === 1 && language.value === 'en' ? one.replace('{n}', '1') : t(many, { n });
}

/** Formatters cached by language and options, because creating one is slower than rendering a row. */
const numberFormatCache = new Map<string, Intl.NumberFormat>();

export function formatNumber(value: number, options: Intl.NumberFormatOptions = {}): string {
  const name = `${language.value} ${options.maximumFractionDigits}`;
  let format = numberFormatCache.get(name);
  if (format === undefined) {
    format = new Intl.NumberFormat(language.value, options);
    numberFormatCache.set(name, format);
  }
  return format.format(value);
}

/** Formats names as `a, b and c`. */
export function formatList(names: readonly string[]): string {
  return new Intl.ListFormat(language.value, { type: 'conjunction' }).format(names);
}

const timeFormat = computed(
  () =>
    new Intl.DateTimeFormat(language.value, {
      hour: '2-digit',
      minute: '2-digit',
      second: '2-digit',
      hourCycle: 'h23',
    }),
);

export function formatTime(ms: number): string {
  return timeFormat.value.format(ms);
}
