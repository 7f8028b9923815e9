/** VitePress's default theme, with diagrams and the trademark notice. */
import type { Theme } from 'vitepress'
import DefaultTheme from 'vitepress/theme-without-fonts'
import { h } from 'vue'
import { Diagram } from './diagram.ts'
import './style.css'

const NOTICE = 'Apache Kafka is a registered trademark of the Apache Software Foundation, which does not endorse Ottla.'

export default {
  extends: DefaultTheme,
  Layout: () => h(DefaultTheme.Layout, null, { 'doc-after': () => h('p', { class: 'notice' }, NOTICE) }),
  enhanceApp({ app }) {
    app.component('Diagram', Diagram)
  },
} satisfies Theme
