/**
 * Finds faults of the layout and of the keyboard focus. tests/compat/console/page-checks.ts runs these functions inside
 * a page.
 */

type Watched = typeof window & { focusProblems?: () => string[] }

/**
 * Returns the elements that make the page or a dialog scroll sideways. Code samples and tables in dialogs may scroll on
 * their own.
 */
export function overflows(): string[] {
  return [document.documentElement, ...document.querySelectorAll<HTMLElement>('dialog, .detail')]
    .filter(({ scrollWidth, clientWidth }) => scrollWidth > clientWidth)
    .map((box) => {
      const { right } = box.getBoundingClientRect()
      const culprit = [...box.querySelectorAll('*')].findLast((one) => one.getBoundingClientRect().right > right + 1)
      return `${box.tagName} is ${box.scrollWidth} pixels wide, with ${culprit?.outerHTML.slice(0, 100)}`
    })
}

/**
 * Checks each element that gets the focus from now on, until `focusProblems()` is called. Returns the number of Tab
 * stops in `within`.
 */
export function watchFocus(within: string): number {
  const root = document.querySelector(within)!
  const problems: string[] = []
  let last: Element | null = null
  const hasOutline = (element: Element | null, part?: string): boolean =>
    element !== null && getComputedStyle(element, part).outlineStyle !== 'none'
  // The key's release comes after the browser has scrolled the element into view.
  const check = (): void => {
    const element = document.activeElement!
    const note = (problem: string): number => problems.push(`${problem}: ${element.outerHTML.slice(0, 100)}`)
    // After the last stop, the focus passes through the browser's own controls.
    if (element === document.body) last = null
    if (element === document.body || element === last || (within !== 'dialog' && !root.contains(element))) return
    if (!root.contains(element)) note('the focus has left the dialog')
    const isBackwards =
      last !== null && (last.compareDocumentPosition(element) & Node.DOCUMENT_POSITION_PRECEDING) !== 0
    if (isBackwards && within !== 'dialog') note('the focus has moved backwards')
    last = element
    // A radio button shows its focus on its label, and a row's link on the row.
    const shown = element.matches('.choice input') ? element.nextElementSibling! : element
    if (!hasOutline(shown) && !hasOutline(shown, '::after') && !element.matches('[type="datetime-local"]'))
      note('no focus indicator')
    const { left, top, height } = shown.getBoundingClientRect()
    const above = document.elementFromPoint(left + 4, Math.max(0, top + Math.min(8, height / 2)))
    if (!shown.checkVisibility({ opacityProperty: true }) || above === null || above.closest('.top, .menu') !== null)
      note('the focus is hidden')
  }
  document.addEventListener('keyup', check)
  ;(window as Watched).focusProblems = () => {
    document.removeEventListener('keyup', check)
    return problems
  }
  const stops = root.querySelectorAll(
    'a[href], button:enabled, input:enabled, select, textarea, summary, [tabindex="0"]',
  )
  return [...stops].filter((one) => one.checkVisibility()).length
}
