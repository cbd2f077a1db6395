// Draws a `mermaid` block in the browser. Only a page with a diagram loads Mermaid, and it loads it from this site.

import { useData, withBase } from "vitepress";
import { defineComponent, h, onMounted, ref, watch } from "vue";

interface Mermaid {
  initialize(options: object): void;
  render(id: string, source: string): Promise<{ readonly svg: string }>;
}

/** A wide diagram shrinks to this share of its size. Beyond that it scrolls, so that its text stays legible. */
const MIN_SCALE = 0.7;
/** The same width as in style.css. */
const PHONE = "(max-width: 640px)";
/** The spacing that lets a diagram fit a phone. */
const COMPACT = {
  flowchart: { nodeSpacing: 16, rankSpacing: 60, minNodeWidth: 0, padding: 8, diagramPadding: 2, wrappingWidth: 110 },
  sequence: { width: 96, actorMargin: 10, wrapPadding: 2, diagramMarginX: 2, mirrorActors: false, wrap: true },
};

let loading: Promise<Mermaid> | undefined;
let drawings = 0;

function loadMermaid(): Promise<Mermaid> {
  loading ??= new Promise((resolve, reject) => {
    const script = Object.assign(document.createElement("script"), { src: withBase("/mermaid.js") });
    script.onload = () => resolve(Reflect.get(window, "mermaid"));
    script.onerror = () => {
      loading = undefined;
      reject(new Error("Mermaid could not be loaded."));
    };
    document.head.append(script);
  });
  return loading;
}

function optionsOf(darkMode: boolean): object {
  const style = getComputedStyle(document.documentElement);
  const variable = (name: string) => style.getPropertyValue(name).trim();
  const [text, tint, soft, line] = ["--vp-c-text-1", "--halo-tint", "--vp-c-bg-soft", "--vp-c-divider"].map(variable);
  return {
    startOnLoad: false,
    suppressErrorRendering: true,
    theme: "base",
    look: "classic",
    fontFamily: variable("--vp-font-family-base"),
    themeVariables: {
      darkMode,
      fontFamily: variable("--vp-font-family-base"),
      background: variable("--vp-c-bg"),
      edgeLabelBackground: variable("--vp-c-bg"),
      primaryColor: tint,
      primaryTextColor: text,
      primaryBorderColor: variable("--vp-c-brand-1"),
      lineColor: variable("--vp-c-text-2"),
      clusterBkg: soft,
      clusterBorder: line,
      noteBkgColor: soft,
      noteBorderColor: line,
      noteTextColor: text,
    },
  };
}

export const MermaidDiagram = defineComponent({
  props: { source: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData();
    const svg = ref<string>();

    async function draw(): Promise<void> {
      const mermaid = await loadMermaid();
      const isPhone = matchMedia(PHONE).matches;
      const source = decodeURIComponent(props.source);
      mermaid.initialize({ ...optionsOf(isDark.value), ...(isPhone && COMPACT) });
      // Turns a left-to-right flowchart into a top-down one on a phone, whose screen is narrow.
      const fitted = isPhone ? source.replace(/^(flowchart|graph) LR/, "$1 TB") : source;
      svg.value = (await mermaid.render(`diagram-${drawings++}`, fitted)).svg;
    }

    onMounted(() => watch([isDark, () => props.source], draw, { immediate: true, flush: "post" }));
    return () => {
      // Shows the diagram's source until the diagram is drawn, or if it cannot be drawn.
      if (svg.value === undefined) return h("pre", { class: "diagram" }, decodeURIComponent(props.source));
      const width = Number(/max-width: ([\d.]+)px/.exec(svg.value)?.[1] ?? 0);
      return h("div", { class: "diagram", style: { "--min-width": `${width * MIN_SCALE}px` }, innerHTML: svg.value });
    };
  },
});
