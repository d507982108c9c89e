/** Builds Grafana dashboard JSON from a list of panels, laid out row by row. */

/** Grafana's unit identifiers. */
export type Unit = 'short' | 'Bps' | 'bytes' | 's' | 'percentunit' | 'ops' | 'none'

export interface Query {
  readonly expression: string
  /** The legend template, which may contain `{{label}}`. */
  readonly legend: string
}

export interface PanelPlan {
  /** Saved links name a panel by this ID, so it must not change. The default is the position. */
  readonly id?: number
  readonly title: string
  readonly kind: 'timeseries' | 'stat' | 'table' | 'heatmap' | 'state-timeline'
  readonly unit: Unit
  readonly queries: readonly Query[]
  /** The help text of the panel. */
  readonly description: string
  readonly isStacked?: boolean
  /** The width in grid columns, out of 24. */
  readonly width?: number
  /** The threshold above which the value is shown in red. */
  readonly redAt?: number
}

export interface DashboardPlan {
  readonly uid: string
  readonly title: string
  readonly description: string
  readonly panels: readonly PanelPlan[]
  readonly variables: readonly Variable[]
}

/** A dashboard variable, shown as a drop-down list of a label's values. */
export interface Variable {
  readonly name: string
  readonly metric: string
  readonly label: string
}

const COLUMNS = 24
const DEFAULT_WIDTH = 8
const HEIGHT = 8
const STAT_HEIGHT = 4
const SCHEMA_VERSION = 39
const SOURCE = { type: 'prometheus', uid: '$datasource' }

/** Returns the JSON that Grafana imports. */
export function renderDashboard(plan: DashboardPlan): object {
  return {
    uid: plan.uid,
    title: plan.title,
    description: plan.description,
    tags: ['odradek'],
    timezone: 'browser',
    editable: true,
    graphTooltip: 1,
    refresh: '10s',
    schemaVersion: SCHEMA_VERSION,
    time: { from: 'now-30m', to: 'now' },
    templating: { list: [dataSource(), clusterChoice(), ...plan.variables.map(choice)] },
    panels: placed(plan.panels),
  }
}

function dataSource(): object {
  return { name: 'datasource', type: 'datasource', query: 'prometheus', label: 'Data source' }
}

/**
 * The variable that selects one cluster. If no series has the `cluster` label, its value is empty,
 * which matches all series.
 */
function clusterChoice(): object {
  return {
    name: 'cluster',
    type: 'query',
    datasource: SOURCE,
    query: { query: 'label_values(odradek_node_info, cluster)', refId: 'cluster' },
    refresh: 2,
    includeAll: false,
    multi: false,
    sort: 1,
  }
}

const METRIC = /(?<![\w:])((?:\w+:)?(?:odradek|nodejs|process)[\w:]+)(\{?)/g

/** Restricts a PromQL expression to the selected cluster. */
function ofCluster(expression: string): string {
  return expression.replaceAll(METRIC, (_, name: string, brace: string) => {
    return `${name}{cluster=~"$cluster"${brace === '' ? '}' : ','}`
  })
}

function choice({ name, metric, label }: Variable): object {
  return {
    name,
    type: 'query',
    datasource: SOURCE,
    query: { query: `label_values(${ofCluster(metric)}, ${label})`, refId: name },
    refresh: 2,
    includeAll: true,
    multi: true,
    allValue: '.*',
    current: { text: 'All', value: '$__all' },
    sort: 1,
  }
}

function placed(plans: readonly PanelPlan[]): object[] {
  let x = 0
  let y = 0
  let rowHeight = 0
  return plans.map((plan, at) => {
    const w = plan.width ?? DEFAULT_WIDTH
    const h = plan.kind === 'stat' ? STAT_HEIGHT : HEIGHT
    if (x + w > COLUMNS) {
      x = 0
      y += rowHeight
      rowHeight = 0
    }
    const gridPos = { x, y, w, h }
    x += w
    rowHeight = Math.max(rowHeight, h)
    return panel(plan, plan.id ?? at + 1, gridPos)
  })
}

function panel(plan: PanelPlan, id: number, gridPos: object): object {
  const isMoment = plan.kind === 'stat' || plan.kind === 'table'
  return {
    id,
    type: plan.kind,
    title: plan.title,
    description: plan.description,
    datasource: SOURCE,
    gridPos,
    targets: plan.queries.map(({ expression, legend }, at) => ({
      refId: String.fromCharCode(65 + at),
      datasource: SOURCE,
      expr: ofCluster(expression),
      legendFormat: legend,
      instant: isMoment,
      range: !isMoment,
      format: plan.kind === 'table' ? 'table' : 'time_series',
    })),
    fieldConfig: {
      defaults: {
        unit: plan.unit,
        ...(plan.kind === 'timeseries'
          ? {
              custom: {
                fillOpacity: plan.isStacked ? 40 : 8,
                lineWidth: 1,
                stacking: { mode: plan.isStacked ? 'normal' : 'none' },
              },
            }
          : {}),
        ...(plan.redAt === undefined
          ? {}
          : {
              thresholds: {
                mode: 'absolute',
                steps: [
                  { color: 'green', value: null },
                  { color: 'red', value: plan.redAt },
                ],
              },
            }),
      },
      overrides: [],
    },
    options: {},
  }
}

export function query(expression: string, legend = ''): Query {
  return { expression, legend }
}
