/** Makes VitePress read Markdown that was written for GitHub, where a page is not a Vue template. */
import type { MarkdownRenderer } from 'vitepress';

const BLOCK_HTML = /^<(?:!--|\/?(?:details|summary|div|p|picture|table)[\s>])/;
const INLINE_HTML = /^<(?:!--|\/?(?:a|b|br|code|details|em|i|img|kbd|strong|sub|summary|sup)(?:\s|\/?>))/;
/** Other languages are shown as plain text. */
const HIGHLIGHTED = new Set('sh console js mjs ts go python json yaml yml toml ini html diff nginx'.split(' '));

/** Treats anything but known HTML as text, because `<name>` is a placeholder and not a component. */
function restrictHtml(md: MarkdownRenderer): void {
  md.inline.ruler.before('html_inline', 'placeholder', (state, silent) => {
    if (state.src[state.pos] !== '<' || INLINE_HTML.test(state.src.slice(state.pos))) return false;
    if (!silent) state.pending += '<';
    state.pos++;
    return true;
  });
  md.block.ruler.at('html_block', (state, start, limit) => {
    const readLine = (line: number): string => state.getLines(line, line + 1, state.blkIndent, false).trim();
    if (!BLOCK_HTML.test(readLine(start))) return false;
    const isComment = readLine(start).startsWith('<!--');
    let end = start + 1;
    while (end < limit && !(isComment ? readLine(end - 1).includes('-->') : state.isEmpty(end))) end++;
    state.push('html_block', '', 0).content = state.getLines(start, end, state.blkIndent, true);
    state.line = end;
    return true;
  });
}

function renderFences(md: MarkdownRenderer): void {
  const renderCode = md.renderer.rules.fence!;
  md.renderer.rules.fence = (tokens, index, ...rest) => {
    const token = tokens[index]!;
    const language = token.info.trim().split(' ')[0]!;
    if (language === 'mermaid') return `<MermaidDiagram encoded="${encodeURIComponent(token.content)}" />\n`;
    token.info = HIGHLIGHTED.has(language) ? language : 'text';
    return renderCode(tokens, index, ...rest);
  };
}

function escapeInterpolations(md: MarkdownRenderer): void {
  const render = md.renderer.render.bind(md.renderer);
  md.renderer.render = (...args) => render(...args).replaceAll('{{', '&#123;&#123;');
}

export function useGitHubMarkdown(md: MarkdownRenderer): void {
  // Route options such as `:timeout:` look like emoji codes.
  md.disable('emoji');
  md.use(restrictHtml).use(renderFences).use(escapeInterpolations);
}
