/** Starts the console in the page. */
import { h, render } from 'preact'
import { App } from './app.ts'

// From here on the page's URL changes without reloads, and relative URLs must not change with it.
document.querySelector('base')!.href = document.baseURI
render(h(App, {}), document.getElementById('app')!)
