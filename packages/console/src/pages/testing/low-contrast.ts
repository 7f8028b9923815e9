/**
 * Finds the texts that have too little contrast against their background. tests/compat/console/console.test.ts runs this
 * function inside a page.
 */
export function paleTexts(): string[] {
  const canvas = Object.assign(document.createElement('canvas'), { width: 1, height: 1 })
  const context = canvas.getContext('2d', { willReadFrequently: true })!
  const lightness = ([red, green, blue]: readonly number[]): number => {
    const [r, g, b] = [red!, green!, blue!].map((part) => {
      const share = part / 255
      return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4
    })
    return 0.2126 * r! + 0.7152 * g! + 0.0722 * b!
  }
  /** Alpha-blends a stack of colours, starting with the bottom layer. */
  const mixed = (colors: readonly string[]): readonly number[] => {
    for (const color of colors) {
      context.fillStyle = color
      context.fillRect(0, 0, 1, 1)
    }
    return [...context.getImageData(0, 0, 1, 1).data]
  }
  const pale = new Set<string>()
  for (const element of document.querySelectorAll<HTMLElement>('body *')) {
    const text = [...element.childNodes].filter((node) => node.nodeType === 3).map((node) => node.textContent!.trim())
    if (text.join('') === '' || !element.checkVisibility({ opacityProperty: true }) || element.closest(':disabled'))
      continue
    const backgrounds: string[] = []
    for (let parent: Element | null = element; parent !== null; parent = parent.parentElement)
      backgrounds.unshift(getComputedStyle(parent).backgroundColor)
    const [text_, back] = [mixed([...backgrounds, getComputedStyle(element).color]), mixed(backgrounds)].map(lightness)
    const ratio = (Math.max(text_!, back!) + 0.05) / (Math.min(text_!, back!) + 0.05)
    if (ratio < 4.5) pale.add(`${text.join(' ').slice(0, 40)} (${element.className}): ${ratio.toFixed(2)}`)
  }
  return [...pale]
}
