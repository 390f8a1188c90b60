"""mmengine's runner, hooks and visualisation backends."""
