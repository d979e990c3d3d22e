import type { Mermaid } from 'mermaid';
import { useData, withBase } from 'vitepress';
import { defineComponent, h, onMounted, ref, watch } from 'vue';

const COLORS = {
  light: {
    background: '#ffffff',
    node: '#e6f0f9',
    border: '#175487',
    text: '#24292f',
    line: '#67676c',
    group: '#f6f6f7',
  },
  dark: {
    background: '#1b1b1f',
    node: '#1d3348',
    border: '#7db7e8',
    text: '#dfdfd6',
    line: '#98989f',
    group: '#26262c',
  },
};
let renderCount = 0;

async function renderSvg(source: string, isDark: boolean): Promise<string> {
  const url = withBase('/mermaid/mermaid.esm.min.mjs');
  const { default: mermaid }: { default: Mermaid } = await import(/* @vite-ignore */ url);
  const { background, node, border, text, line, group } = COLORS[isDark ? 'dark' : 'light'];
  mermaid.initialize({
    startOnLoad: false,
    suppressErrorRendering: true,
    theme: 'base',
    fontFamily: getComputedStyle(document.body).fontFamily,
    // Tighter than the defaults, so that more diagrams fit without shrinking.
    flowchart: { nodeSpacing: 30, rankSpacing: 30, padding: 10 },
    sequence: { actorMargin: 24, width: 110, height: 44, diagramMarginX: 8, mirrorActors: false },
    themeVariables: {
      darkMode: isDark,
      background,
      primaryColor: node,
      primaryBorderColor: border,
      primaryTextColor: text,
      secondaryColor: group,
      tertiaryColor: group,
      lineColor: line,
      clusterBorder: line,
      edgeLabelBackground: background,
      noteBkgColor: group,
      noteBorderColor: line,
      noteTextColor: text,
    },
  });
  return (await mermaid.render(`diagram-${renderCount++}`, source)).svg;
}

export const MermaidDiagram = defineComponent({
  props: { encoded: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData();
    const source = decodeURIComponent(props.encoded);
    const svg = ref('');
    const failure = ref<string>();
    const draw = async (): Promise<void> => {
      try {
        svg.value = await renderSvg(source, isDark.value);
      } catch (error) {
        failure.value = `Cannot render this diagram: ${String(error)}\n\n${source}`;
      }
    };
    onMounted(() => watch(isDark, draw, { immediate: true }));

    return () => {
      if (failure.value !== undefined) return h('pre', { class: 'diagram failed' }, failure.value);
      const width = Number(/viewBox="\S+ \S+ (\S+)/.exec(svg.value)?.[1] ?? 0);
      const style = { '--diagram-width': `${width}px` };
      return h('div', { class: 'diagram', tabindex: 0, style, innerHTML: svg.value });
    };
  },
});
