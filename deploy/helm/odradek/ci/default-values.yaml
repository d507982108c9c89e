# The chart's default values.
{}
