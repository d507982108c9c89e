/** Drives Chromium, and collects everything that must fail a test. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import axe from 'axe-core'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { CHROMIUM } from '../../../base/testing/chromium.ts'
import { skip } from '../../../base/testing/skip.ts'

const TIMEOUT_MS = 45_000
/** A directory that receives a screenshot of each page that is checked for accessibility. */
const SCREENSHOTS = process.env['SCREENSHOTS']
let screenshotCount = 0

export function launch(): Promise<Browser> {
  return chromium.launch({ executablePath: CHROMIUM! })
}

/** Starts one browser for the enclosing suite, which is skipped without Chromium. */
export function useBrowser(baseOf: () => string, onTab: (tab: Tab) => void) {
  let browser: Browser
  let tab: Tab
  before(async function () {
    if (CHROMIUM === undefined) skip(this, 'Chromium is not installed; set CHROMIUM to its path')
    browser = await launch()
  })
  after(() => browser?.close())

  const open = async (base: string, options?: BrowserContextOptions) => {
    tab = await Tab.open(browser, base, options)
    onTab(tab)
  }
  return {
    open,
    reopen: (...args: Parameters<typeof open>) => tab.close().then(() => open(...args)),
    /** Gives a test a new tab. A failure in a hook would skip the remaining tests. */
    test: (title: string, body: () => Promise<void>) =>
      it(title, async () => {
        await open(baseOf())
        await body().catch((error: unknown) => tab.fail(error))
        await tab.close()
      }),
  }
}

export class Tab {
  readonly page: Page
  readonly #base: string
  readonly #problems: string[] = []
  readonly #expected: RegExp[] = []

  constructor(page: Page, base: string) {
    this.page = page
    this.#base = base
    page.setDefaultTimeout(TIMEOUT_MS)
    // Chromium reports violations of the Content Security Policy as console errors.
    page.on('console', (message) => {
      if (message.type() !== 'error') return
      this.#problems.push(`${message.text()} ${message.location().url}`)
    })
    page.on('pageerror', (error) => this.#problems.push(String(error.stack)))
    page.on('dialog', (dialog) => {
      this.#problems.push(`a ${dialog.type()} dialog opened`)
      void dialog.dismiss()
    })
    page.on('request', (request) => {
      if (!request.url().startsWith(base)) this.#problems.push(`a request to ${request.url()}`)
    })
  }

  static async open(browser: Browser, base: string, options: BrowserContextOptions = {}) {
    const context = await browser.newContext({
      viewport: { width: 1360, height: 860 },
      reducedMotion: 'reduce',
      ...options,
    })
    return new Tab(await context.newPage(), base)
  }

  async visit(path: string): Promise<void> {
    await this.page.goto(`${this.#base}#/${path}`)
  }

  async textOf(selector: string): Promise<string> {
    return (await this.page.locator(selector).allInnerTexts()).join('\n')
  }

  /** Waits until the text is visible. */
  async sees(text: string | RegExp, timeout = TIMEOUT_MS): Promise<void> {
    await this.page.getByText(text).filter({ visible: true }).first().waitFor({ timeout })
  }

  /** Waits until a row contains all the texts. */
  async seesRow(...texts: readonly (string | RegExp)[]): Promise<void> {
    let rows = this.page.locator('[data-row]')
    for (const hasText of texts) rows = rows.filter({ hasText })
    await rows.first().waitFor()
  }

  /** Waits for the first row, and returns the time since the page began to load. */
  firstRowMs(): Promise<number> {
    return this.page.evaluate(async (timeoutMs) => {
      while (document.querySelector('[data-row]') === null) {
        if (performance.now() > timeoutMs) throw new Error(`${location.hash} shows no row`)
        await new Promise(requestAnimationFrame)
      }
      return performance.now()
    }, TIMEOUT_MS)
  }

  /** Clicks a button, in the topmost dialog if one is open. */
  async press(name: string): Promise<void> {
    // One locator is resolved again on each retry, so a dialog that is closing cannot trap it.
    const scope = this.page.locator('body, dialog[open]').last()
    await scope.getByRole('button', { name, exact: true }).first().click()
  }

  async follow(name: string | RegExp): Promise<void> {
    await this.page.getByRole('link', { name, exact: true }).first().click()
  }

  async fill(label: string, text: string): Promise<void> {
    await this.page.getByLabel(label, { exact: true }).last().fill(text)
  }

  async choose(label: string, option: string): Promise<void> {
    await this.page.getByLabel(label, { exact: true }).last().selectOption(option)
  }

  async search(mode: 'text' | 'filter', wanted: string): Promise<void> {
    await this.choose('Search mode', mode)
    await this.fill('Search records', wanted)
    await this.page.keyboard.press('Enter')
  }

  /** Exports what the search field selects, and returns the name and the lines of the file. */
  async export(): Promise<{ name: string; lines: string[] }> {
    await this.press('Export')
    const [file] = await Promise.all([this.page.waitForEvent('download'), this.press('Download')])
    const lines = readFileSync(await file.path(), 'utf8')
      .split('\n')
      .slice(0, -1)
    return { name: file.suggestedFilename(), lines }
  }

  /** A headless browser never hides a tab by itself. */
  async setHidden(isHidden: boolean): Promise<void> {
    await this.page.evaluate((value) => {
      Object.defineProperty(document, 'hidden', { value, configurable: true })
      document.dispatchEvent(new Event('visibilitychange'))
    }, isHidden)
  }

  /** Allows a console error. Chromium logs one for every response with an error status. */
  expect(problem: RegExp): void {
    this.#expected.push(problem)
  }

  /** Fails on any serious or critical finding of axe. */
  async assertAccessible(): Promise<void> {
    if (SCREENSHOTS !== undefined) {
      const name = new URL(this.page.url()).hash.replace(/\W+/g, '-').slice(0, 40)
      await this.page.screenshot({ path: `${SCREENSHOTS}/${++screenshotCount}${name}.png` })
    }
    await this.page.evaluate(axe.source)
    const { violations } = await this.page.evaluate<axe.AxeResults>('axe.run({ preload: false })')
    const found = violations
      .filter(({ impact }) => impact === 'serious' || impact === 'critical')
      .map(({ id, nodes }) => `${id}: ${nodes[0]!.html} ${nodes[0]!.failureSummary}`)
    assert.deepEqual(found, [], `${this.page.url()}\n${found.join('\n')}`)
  }

  /** Closes the tab, and throws an error that adds the page's text to `cause`. */
  async fail(cause: unknown): Promise<never> {
    const text = await this.textOf('dialog[open], .toasts, main')
    await this.page.context().close()
    const shown = `${text.slice(0, 1200)}\n…\n${text.slice(1200).slice(-800)}`
    throw new Error(`The page shows:\n${shown}`, { cause })
  }

  /** Closes the tab, and fails if anything unexpected has happened in it. */
  async close(): Promise<void> {
    const problems = this.#problems.filter((text) => !this.#expected.some((one) => one.test(text)))
    await this.page.context().close()
    assert.deepEqual(problems, [])
  }
}
