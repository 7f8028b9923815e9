/** Draws a Mermaid diagram in the browser. Only a page with a diagram loads the library. */
import library from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'
import { useData } from 'vitepress'
import { defineComponent, h, onMounted, ref, watch } from 'vue'

declare const mermaid: {
  initialize(options: object): void
  render(id: string, source: string): Promise<{ svg: string }>
}

let loading: Promise<unknown> | undefined
let drawnCount = 0

async function draw(source: string, isDark: boolean): Promise<string> {
  loading ??= new Promise((onload, onerror) => {
    document.head.append(Object.assign(document.createElement('script'), { src: library, onload, onerror }))
  })
  await loading
  mermaid.initialize({ startOnLoad: false, theme: isDark ? 'dark' : 'neutral' })
  return (await mermaid.render(`diagram-${drawnCount++}`, source)).svg
}

export const Diagram = defineComponent({
  props: { source: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData()
    const svg = ref('')
    const update = async (): Promise<void> => {
      svg.value = await draw(props.source, isDark.value)
    }
    onMounted(update)
    watch(isDark, update)
    return () => h('div', { class: 'diagram', innerHTML: svg.value })
  },
})
