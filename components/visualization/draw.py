"""Drawing with OpenCV."""

from components.visualization.curves import plot_curves as plot_curves  # TEMP
from components.visualization.images import add_border as add_border  # TEMP
from components.visualization.images import enlarge as enlarge  # TEMP
from components.visualization.images import to_uint8 as to_uint8  # TEMP
from components.visualization.images import write_png as write_png  # TEMP
from components.visualization.landmarks import colours as colours  # TEMP
from components.visualization.landmarks import draw_landmarks as draw_landmarks  # TEMP
from components.visualization.landmarks import overlay as overlay  # TEMP
from components.visualization.panels import draw_panel as draw_panel  # TEMP
from components.visualization.text import title_strip as title_strip  # TEMP
