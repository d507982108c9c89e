/** The style sheet of the report. */
export const STYLE = `
body { font: 14px/1.45 system-ui, sans-serif; color: #1f2933; background: #fff;
  max-width: 1160px; margin: 0 auto; padding: 20px 20px 48px }
h1 { font-size: 21px; margin: 0 }
h2 { font-size: 17px; margin: 32px 0 4px }
h3 { font-size: 14px; margin: 14px 0 4px }
p { margin: 4px 0 10px; color: #52606d }
a { color: #2b6cb0 }
code, pre { font: 12px/1.5 ui-monospace, monospace }
pre { background: #f4f6f8; padding: 8px 12px; margin: 4px 0; overflow-x: auto }
summary { cursor: pointer; overflow-wrap: anywhere; padding: 2px 0 }
.verdict { color: #fff; background: #1a7f37; border-radius: 5px; padding: 3px 10px;
  margin-right: 6px; font-size: 15px; vertical-align: 2px }
.verdict.failed { background: #d1242f }
.counts { display: grid; grid-template-columns: repeat(auto-fit, minmax(160px, 1fr)); gap: 10px;
  margin: 14px 0 0 }
.counts div { border: 1px solid #d9dee3; border-radius: 6px; padding: 8px 12px }
.counts dd { margin: 0; font-size: 24px; font-weight: 600; line-height: 1.25 }
.counts dd + dd { font-size: 12px; font-weight: 400; color: #52606d }
.counts .violated { background: #fff0f0; border-color: #d1242f }
.held { color: #1a7f37 }
.violated { color: #d1242f; font-weight: 600 }
.muted { color: #6b7785; font-weight: 400 }
.scroll { overflow-x: auto }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums }
th, td { text-align: left; padding: 4px 16px 4px 0; border-bottom: 1px solid #e8ebee }
th { font-size: 12px; color: #52606d }
tr:hover td { background: #f8f9fa }
.number { text-align: right; white-space: nowrap }
svg { display: block; min-width: 900px }
text { font-size: 11px; fill: #52606d; pointer-events: none }
.heading { font-size: 13px; font-weight: 600; fill: #1f2933 }
.end { text-anchor: end }
.middle { text-anchor: middle }
.inside { font-size: 10px; fill: #1f2933 }
.fault { stroke: #c98a2b; stroke-width: .5 }
.grid { stroke: #1f2933; opacity: .1 }
.axis { stroke: #7b8794 }
.dots { stroke-width: 2.6; stroke-linecap: round; opacity: .7 }
.outline { fill: none; scroll-margin-top: 60px }
.outline:target { stroke: #1f2933; stroke-width: 1.5; stroke-dasharray: 4 3 }
`
