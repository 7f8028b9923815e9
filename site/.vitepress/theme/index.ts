/** VitePress's default theme, with diagrams and the trademark notice. */
import { type Theme, useData } from 'vitepress'
import DefaultTheme from 'vitepress/theme-without-fonts'
import { defineComponent, h } from 'vue'
import { Diagram } from './diagram.ts'
import './style.css'

const NOTICE = 'Apache Kafka is a registered trademark of the Apache Software Foundation, which does not endorse Ottla.'

const Layout = defineComponent(() => {
  const { page } = useData()
  const slots = { 'doc-after': () => h('p', { class: 'notice' }, NOTICE) }
  // The language is set here, because VitePress resets that of the root element in the browser.
  return () => h(DefaultTheme.Layout, { lang: page.value.relativePath.includes('.zh-CN') ? 'zh-CN' : 'en-US' }, slots)
})

export default {
  extends: DefaultTheme,
  Layout,
  enhanceApp({ app }) {
    app.component('Diagram', Diagram)
  },
} satisfies Theme
